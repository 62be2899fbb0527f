package main

import (
	"fmt"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	partitionsOfTopic, topicsAtOnce = 50, 20
	waves                           = 5
	session                         = 9 * time.Second
)

// scenarios lets a large cluster go through four events, one after another, and reports on each.
//
// In the first, all brokers connect and download the log. They are still in their sessions, so they have the records from
// before their registration: YAKt takes a process with an empty log and the id of a running broker for a copy.
// If fencedStart is set, they have empty disks instead. Then they also register, and every partition gets a leader and
// its ISR again, which takes several times as long.
func scenarios(q *quorum, brokerCount, partitions int, fencedStart, onlyStart bool) {
	start := q.describe()
	if fencedStart {
		start.highWatermark = 0
	}
	all := newFleet(q, firstBroker, brokerCount+1, start)
	brokers, victim := all[:brokerCount], all[brokerCount:]
	w := watch(q, all)
	log := w.log

	brokers.start(false, *patience)
	c := q.connect(start.leader)
	for first, topics := 0, partitions/partitionsOfTopic; first < topics; first += topicsAtOnce {
		q.createTopics(c, "topic", first, min(topicsAtOnce, topics-first), partitionsOfTopic, racks)
	}
	c.close()
	progress("the partitions are created")
	if !fencedStart {
		victim.start(false, *patience)
	}
	if fencedStart {
		for first := 0; first < len(brokers); first += 10 {
			brokers[first:min(first+10, len(brokers))].stop(fence)
		}
		progress("all brokers have stopped")
		time.Sleep(session) // Kafka lets no broker register again before that
		victim[0].log.leader.Store(int32(q.describe().leader))
		victim.start(false, *patience)
	} else {
		for _, b := range brokers {
			b.disconnect()
			b.running.Wait()
			b.resumes = true
			b.isReconnecting.Store(true)
		}
	}

	var rounds, settledRound atomic.Int64
	go func() {
		for {
			round := rounds.Add(1)
			if !w.widen() {
				settledRound.Store(round)
			}
			time.Sleep(200 * time.Millisecond)
		}
	}()
	// settle waits until every replica on a serving broker is in sync, and those brokers know it.
	settle := func(serving fleet) {
		end := q.describe().highWatermark
		serving[:1].await("are known to the watcher", *patience, func(*broker) bool { return log.committed.Load() >= end })
		round := rounds.Load()
		serving[:1].await("are in sync", *patience, func(*broker) bool { return settledRound.Load() > round })
		end = log.committed.Load()
		serving.await("have caught up", *patience, func(b *broker) bool { return b.log.committed.Load() >= end })
	}
	q.beginLimit()
	measure := func(name string, event func()) {
		var dies *broker
		var linger time.Duration
		switch name {
		case "all start at once":
			dies = victim[0]
		case "leader is killed":
			linger = session + heartbeatInterval // a broker whose heartbeats do not arrive is fenced only then
		}
		probe := startProbe(q, w, dies)
		event()
		figures := probe.stop(func() { time.Sleep(linger) })
		report(name, figures)
		progress(fmt.Sprintf("%s: %.1f s, failed requests so far: %v", name, figures["seconds"], &q.failures))
	}

	var rack, others fleet
	for _, b := range brokers {
		if b.id%racks == 0 {
			rack = append(rack, b)
		} else {
			others = append(others, b)
		}
	}
	measure("all start at once", func() {
		brokers.start(true, *patience)
		progress("all brokers serve")
		settle(brokers)
	})
	if onlyStart {
		return
	}
	measure("rolling restart", func() {
		size := max(len(brokers)/50, 1)
		for first := 0; first < min(waves*size, len(rack)); first += size {
			wave := rack[first:min(first+size, len(rack))]
			wave.stop(shutDown)
			wave.start(true, *patience)
			settle(brokers)
		}
	})
	measure("a rack fails", func() {
		for _, b := range rack {
			b.crash()
		}
		rack.await("are fenced", *patience, func(b *broker) bool {
			w.Lock()
			defer w.Unlock()
			return w.fenced[b.id]
		})
		settle(others)
	})
	measure("leader is killed", func() {
		at := q.describe()
		if err := syscall.Kill(q.pids[at.leader], syscall.SIGKILL); err != nil {
			fail("kill the leader: %v", err)
		}
		others.await("follow a new leader", *patience, func(b *broker) bool { return int(b.log.leaderEpoch.Load()) > at.epoch })
	})
}

package main

import (
	"context"
	"slices"
	"sync"
	"time"
)

// The types of the metadata records that the watcher reads.
const (
	partitionRecord          = 3
	partitionChangeRecord    = 5
	registrationChangeRecord = 17
)

// A watcher reads every record, for all brokers together: it notices who is fenced, and knows the partitions.
type watcher struct {
	sync.Mutex
	brokers      fleet
	fenced       map[int]bool
	fencedAt     map[int]time.Time
	log          *follower
	livingFenced int
	partitions   map[partitionID]*partition
	shrunk       map[partitionID]*partition // those with a replica that is not in sync
}

// watch begins to read the log from its present end.
func watch(q *quorum, brokers fleet) *watcher {
	w := &watcher{brokers: brokers, fenced: map[int]bool{}, fencedAt: map[int]time.Time{}, log: newFollower(q, -1, q.describe()),
		partitions: map[partitionID]*partition{}, shrunk: map[partitionID]*partition{}}
	w.log.onRecords = w.read
	go w.log.run(context.Background())
	return w
}

type partitionID struct {
	topic uuid
	index int
}

type partition struct {
	replicas, isr              []int
	leader, leaderEpoch, epoch int
	askedAt                    time.Time // when an AlterPartition was sent for this epoch
}

func (w *watcher) read(count int, records reader) {
	w.Lock()
	defer w.Unlock()
	for ; count > 0; count-- {
		record := records.take(records.zigzag())
		record.i8()
		record.zigzag()
		record.zigzag()
		record.take(max(record.zigzag(), 0))
		value := record.take(record.zigzag())
		value.varint()
		kind := value.varint()
		value.varint()
		switch kind {
		case partitionRecord, partitionChangeRecord:
			w.readPartition(kind, value)
		case registrationChangeRecord:
			b, epoch := w.brokers[value.i32()-firstBroker], value.i64()
			value.tags(func(tag int, field reader) {
				if tag != 0 {
					return
				}
				w.fenced[b.id], w.fencedAt[b.id] = field.i8() == 1, time.Now()
				if w.fenced[b.id] && (b.isServing.Load() || b.isReconnecting.Load()) && b.epoch.Load() == epoch {
					w.livingFenced++
				}
			})
		}
	}
}

func (w *watcher) readPartition(kind int, value reader) {
	index := value.i32()
	id := partitionID{value.uuid(), index}
	p := w.partitions[id]
	if kind == partitionRecord {
		p = &partition{replicas: value.ids(), isr: value.ids()}
		value.ids()
		value.ids()
		p.leader, p.leaderEpoch, p.epoch = value.i32(), value.i32(), value.i32()
		w.partitions[id] = p
	} else {
		p.epoch, p.askedAt = p.epoch+1, time.Time{}
		value.tags(func(tag int, field reader) {
			switch tag {
			case 0:
				p.isr = field.ids()
			case 1:
				p.leader, p.leaderEpoch = field.i32(), p.leaderEpoch+1
			}
		})
	}
	if len(p.isr) < len(p.replicas) {
		w.shrunk[id] = p
	} else {
		delete(w.shrunk, id)
	}
}

// widen has the leaders of partitions take serving replicas back into the ISRs. It returns whether there were any.
func (w *watcher) widen() (hasAny bool) {
	serves := func(id int) bool { return id >= 0 && w.brokers[id-firstBroker].isServing.Load() && !w.fenced[id] }
	changes, counts := map[int]message{}, map[int]int{}
	w.Lock()
	for id, p := range w.shrunk {
		isr := slices.DeleteFunc(slices.Clone(p.replicas), func(replica int) bool { return !serves(replica) })
		if !slices.ContainsFunc(isr, func(replica int) bool { return !slices.Contains(p.isr, replica) }) {
			continue
		}
		hasAny = true
		if !serves(p.leader) || time.Since(p.askedAt) < 2*heartbeatTimeout {
			continue
		}
		p.askedAt = time.Now()
		change := changes[p.leader].uuid(id.topic).array(1).i32(id.index).i32(p.leaderEpoch).array(len(isr))
		for _, replica := range isr {
			change = change.i32(replica).i64(w.brokers[replica-firstBroker].epoch.Load()).noTags()
		}
		changes[p.leader] = change.i8(0).i32(p.epoch).noTags().noTags()
		counts[p.leader]++
	}
	w.Unlock()
	var asking sync.WaitGroup
	for leader, topics := range changes {
		asking.Add(1)
		go func() {
			defer asking.Done()
			b := w.brokers[leader-firstBroker]
			request := b.partition.begin(alterPartitionAPI).i32(b.id).i64(b.epoch.Load()).array(counts[leader])
			b.ask(b.partition, "AlterPartition", append(request, topics...).noTags())
		}()
	}
	asking.Wait()
	return hasAny
}

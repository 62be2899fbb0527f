package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand"
	"sync"
	"sync/atomic"
	"time"
)

const firstBroker, racks = 100, 3

var highestLevels = map[string]int{"kraft": 1, "transaction": 2, "group": 1, "eligible.leader.replicas": 1, "share": 1, "streams": 1}

// A broker has three connections, as Kafka's have: for the log, for heartbeats, and for AlterPartition.
type broker struct {
	id        int
	quorum    *quorum
	login     login
	log       *follower
	partition *connection
	port      *clientPort
	epoch     atomic.Int64
	isServing atomic.Bool // it was told that it is not fenced, and has not begun to stop

	isReconnecting atomic.Bool // it has a session, but does not serve again yet
	resumes        bool        // its next start continues the session of the last one

	running sync.WaitGroup
	kill    context.CancelFunc
	leave   chan farewell
}

// A farewell is what the last heartbeats of a broker ask for.
type farewell int

const (
	stay farewell = iota
	fence
	shutDown
)

func directoryOf(id int) (directory uuid) {
	directory[0] = 1
	binary.BigEndian.PutUint32(directory[12:], uint32(id))
	return directory
}

// start runs a new incarnation. If it does not fetch, it claims to have every record.
func (b *broker) start(fetches bool) {
	ctx, kill := context.WithCancel(context.Background())
	b.kill, b.leave = kill, make(chan farewell, 1)
	if !b.resumes {
		b.port = bindPort(b.login.source)
	}
	b.running.Add(1)
	go func() {
		defer b.running.Done()
		defer kill()
		b.live(ctx, fetches)
	}()
	if fetches {
		b.running.Add(1)
		go func() {
			defer b.running.Done()
			b.log.run(ctx)
		}()
	}
}

// stop begins to end the broker; wait for `running` afterwards.
func (b *broker) stop(how farewell) {
	b.isServing.Store(false)
	b.leave <- how
}

// crash ends the broker without a word.
func (b *broker) crash() {
	b.disconnect()
	b.port.close()
}

// disconnect closes the broker's connections to the controllers, but leaves its own port open.
func (b *broker) disconnect() {
	b.isServing.Store(false)
	b.kill()
}

func (b *broker) live(ctx context.Context, fetches bool) {
	c := b.quorum.connectAs(b.login, int(b.log.leader.Load()))
	defer c.close()
	var incarnation uuid
	binary.BigEndian.PutUint64(incarnation[:], rand.Uint64()|1)
	for !b.resumes && !b.register(c, incarnation) {
		if ctx.Err() != nil {
			return
		}
		time.Sleep(retryPause)
	}
	b.resumes = false
	wish, hasServed := stay, false
	var askedAt time.Time
	for {
		offset := int64(1 << 62)
		if fetches {
			offset = b.log.committed.Load() - 1
		}
		if askedAt.IsZero() {
			askedAt = time.Now()
		}
		isAnswered, isFenced, mayEnd := b.heartbeat(c, offset, wish)
		if isAnswered {
			if took := int64(time.Since(askedAt)); b.isServing.Load() && took > b.quorum.longestHeartbeat.Load() {
				b.quorum.longestHeartbeat.Store(took)
			}
			askedAt = time.Time{}
		}
		pause := heartbeatInterval
		switch {
		case !isAnswered:
			pause = retryPause
		case mayEnd || wish == fence && isFenced:
			b.port.close()
			return
		case wish == stay && !hasServed && isFenced:
			pause = startingInterval
		case wish == stay && !hasServed:
			hasServed = true
			b.port.listen()
			b.isServing.Store(true)
			b.isReconnecting.Store(false)
			pause = time.Duration(rand.Int63n(int64(heartbeatInterval))) // real brokers do not start in the same instant
		}
		select {
		case <-ctx.Done():
			return
		case wish = <-b.leave:
		case <-time.After(pause):
		}
	}
}

// ask sends a request to the leader that the broker knows of, and returns the response after its error code.
func (b *broker) ask(c *connection, name string, request message) (reader, bool) {
	c.turnTo(int(b.log.leader.Load()))
	r, err := c.exchange(request, heartbeatTimeout)
	if err != nil {
		b.quorum.failures.add(name, err)
		return nil, false
	}
	r.i32()
	code := r.i16()
	if code == requestTimedOut {
		b.quorum.failures.add(name, errRequestTimedOut)
	}
	return r, code == 0
}

func (b *broker) register(c *connection, incarnation uuid) bool {
	request := c.begin(registrationAPI).i32(b.id).text(b.quorum.clusterID).uuid(incarnation).
		array(1).text("PLAINTEXT").text(b.login.source.String()).i16(b.port.number).i16(0).noTags().
		array(1 + len(highestLevels)).text("metadata.version").i16(1).i16(30).noTags()
	for feature, level := range highestLevels {
		request = request.text(feature + ".version").i16(0).i16(level).noTags()
	}
	request = request.text(fmt.Sprint("rack-", b.id%racks)).flag(false).array(1).uuid(directoryOf(b.id)).i64(b.epoch.Load()).noTags()
	r, ok := b.ask(c, "BrokerRegistration", request)
	if ok {
		b.epoch.Store(r.i64())
	}
	return ok
}

// heartbeat counts a broker that has not caught up as fenced: it does not serve yet either.
func (b *broker) heartbeat(c *connection, offset int64, wish farewell) (isAnswered, isFenced, mayEnd bool) {
	request := c.begin(heartbeatAPI).i32(b.id).i64(b.epoch.Load()).i64(offset).flag(wish == fence).flag(wish == shutDown)
	r, ok := b.ask(c, "BrokerHeartbeat", request.noTags())
	return ok, ok && (r[1] != 0 || wish == stay && r[0] == 0), ok && r[2] != 0
}

// A fleet is brokers with consecutive ids.
type fleet []*broker

func newFleet(q *quorum, first, count int, at position) fleet {
	brokers := make(fleet, count)
	for i := range brokers {
		own := q.brokerLogin(first + i)
		brokers[i] = &broker{id: first + i, quorum: q, login: own, log: newFollower(q, first+i, at), partition: q.connectAs(own, at.leader)}
		brokers[i].log.connection.login = own
		brokers[i].epoch.Store(-1)
	}
	return brokers
}

// start returns when all brokers serve.
func (brokers fleet) start(fetch bool, patience time.Duration) {
	for _, b := range brokers {
		b.start(fetch)
	}
	brokers.await("serve", patience, func(b *broker) bool { return b.isServing.Load() })
}

// stop returns when all brokers have ended.
func (brokers fleet) stop(how farewell) {
	for _, b := range brokers {
		b.stop(how)
	}
	limit := max(*patience, startPatience)
	tooLate := time.AfterFunc(limit, func() { fail("the brokers could not stop within %v", limit) })
	defer tooLate.Stop()
	for _, b := range brokers {
		b.running.Wait()
	}
}

func (brokers fleet) await(what string, patience time.Duration, holds func(*broker) bool) {
	deadline := time.Now().Add(patience)
	for done := 0; done < len(brokers); {
		if holds(brokers[done]) {
			done++
		} else if time.Now().After(deadline) {
			fail("not all of %d brokers %s after %v (failed requests: %v)", len(brokers), what, patience, &brokers[0].quorum.failures)
		} else {
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// leave fences and unregisters the brokers, so that new ones with the same ids need not wait for their sessions to end.
func (brokers fleet) leave() {
	brokers.stop(fence)
	var leaving sync.WaitGroup
	for _, b := range brokers {
		leaving.Add(1)
		go func() {
			defer leaving.Done()
			defer b.partition.close()
			b.ask(b.partition, "UnregisterBroker", b.partition.begin(unregisterAPI).i32(b.id).noTags())
		}()
	}
	leaving.Wait()
}

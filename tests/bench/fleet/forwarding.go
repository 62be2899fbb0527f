package main

import (
	"fmt"
	"sync/atomic"
	"time"
)

const isrChangesInCycle = 4

// forward sends what a real broker sends, on its two channels, each of which has one request in flight. In a cycle, one
// channel forwards a topic's creation, two config changes and a deletion, while the other changes an ISR as often. The
// channels wait for each other after each cycle, so that all controllers get the same mix. Any error ends the benchmark.
func (b *broker) forward(follower *broker, writes *atomic.Int64, isOver *atomic.Bool) {
	c := b.quorum.connectAs(b.login, b.partition.node)
	defer c.close()
	user, topic := b.userAndTopic()
	led := ledPartition{topic: c.createAs(user, message{}.text(topic).i32(-1).i16(-1).
		array(1).i32(0).array(2).i32(b.id).i32(follower.id).noTags())}
	changed := make(chan struct{})
	for cycle := int64(0); !isOver.Load(); cycle++ {
		go func() {
			for number := range isrChangesInCycle {
				b.changeISR(&led, fleet{b, follower}[:1+number%2])
				writes.Add(1)
			}
			changed <- struct{}{}
		}()
		created := c.createAs(user, message{}.text(fmt.Sprint(topic, "-", cycle)).i32(3).i16(3).array(0))
		writes.Add(1)
		for number := range int64(2) {
			r := c.askAs(user, alterConfigsAPI, message{}.setRetention(topic, 3_600_000+2*cycle+number))
			r.requireSuccess("IncrementalAlterConfigs")
			writes.Add(1)
		}
		c.deleteAs(user, created)
		writes.Add(1)
		<-changed
	}
	c.deleteAs(user, led.topic)
}

func (b *broker) userAndTopic() (string, string) {
	return fmt.Sprint("user-", b.id), fmt.Sprint("led-by-", b.id)
}

// askAs sends a request with one item in an Envelope. It returns the response from the start of that item's result.
func (c *connection) askAs(user string, a api, body message) reader {
	inside := string(append(c.begin(a), body...)[4:])
	principal := string(message{}.i16(0).text("User").text(user).flag(false).noTags())
	r, err := c.exchange(c.begin(envelopeAPI).text(inside).text(principal).text("\x7f\x00\x00\x01").noTags(), time.Minute)
	if err != nil {
		fail("Envelope: %v", err)
	}
	response := r.bytes()
	r.requireSuccess("Envelope")
	response.take(4 + 1 + 4 + 1) // the correlation id, the header's tags, the throttle time and the number of results
	return response
}

// createAs takes the fields of a topic up to its assignments.
func (c *connection) createAs(user string, topic message) uuid {
	r := c.askAs(user, createTopicsAPI, append(message{}.array(1), topic...).array(0).noTags().i32(60_000).flag(false).noTags())
	r.bytes()
	id := r.uuid()
	r.requireSuccess("CreateTopics")
	return id
}

func (c *connection) deleteAs(user string, topic uuid) {
	const noName = 0
	r := c.askAs(user, deleteTopicsAPI, message{}.array(1).varint(noName).uuid(topic).noTags().i32(60_000).noTags())
	r.bytes()
	r.uuid()
	r.requireSuccess("DeleteTopics")
}

// A ledPartition is the first partition of a topic, as its leader knows it.
type ledPartition struct {
	topic              uuid
	leaderEpoch, epoch int
}

func (b *broker) changeISR(p *ledPartition, isr fleet) {
	request := b.partition.begin(alterPartitionAPI).i32(b.id).i64(b.epoch.Load()).
		array(1).uuid(p.topic).array(1).i32(0).i32(p.leaderEpoch).array(len(isr))
	for _, replica := range isr {
		request = request.i32(replica.id).i64(replica.epoch.Load()).noTags()
	}
	r, ok := b.ask(b.partition, "AlterPartition", request.i8(0).i32(p.epoch).noTags().noTags().noTags())
	if !ok {
		fail("AlterPartition has failed (failed requests: %v)", &b.quorum.failures)
	}
	r.take(1 + 16 + 1 + 4) // which partition this is
	r.requireSuccess("AlterPartition")
	r.i32()
	p.leaderEpoch = r.i32()
	found := r.ids()
	r.i8()
	if p.epoch++; r.i32() != p.epoch || len(found) != len(isr) {
		fail("AlterPartition has not changed the ISR: %v", found)
	}
}

func (r *reader) requireSuccess(name string) {
	if code := r.i16(); code != 0 {
		fail("%s: error %d", name, code)
	}
}

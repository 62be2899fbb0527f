package main

import (
	"crypto/tls"
	"fmt"
	"sync/atomic"
	"time"
)

// The timeouts and pauses of Kafka's brokers.
const (
	setupTimeout      = 10 * time.Second
	setupTimeoutMax   = 30 * time.Second
	fetchTimeout      = 2 * time.Second
	heartbeatTimeout  = 4500 * time.Millisecond
	heartbeatInterval = 2 * time.Second
	startingInterval  = 10 * time.Millisecond
	retryPause        = 50 * time.Millisecond
	fetchWaitMs       = 500
	fetchBytes        = 1 << 20
)

// A quorum is the three controllers. The one with the node id n has the index n-1.
type quorum struct {
	addresses []string
	pids      []int
	clusterID string
	tls       *tls.Config
	signer    *tls.Certificate // the CA; nil unless the configuration is the secured one
	failures  failures
	delays    atomic.Pointer[delays] // nil while nothing is measured

	lineAddresses, httpAddresses []string     // only YAKt has these
	longestHeartbeat             atomic.Int64 // of a broker that serves, with its repetitions, in nanoseconds
	hasLimit                     bool
}

// beginLimit limits the controllers' CPU time from now on, if that was asked for.
func (q *quorum) beginLimit() {
	if q.hasLimit {
		go limitCPU(q)
	}
}

type position struct {
	leader, epoch int
	highWatermark int64
}

func (q *quorum) connect(node int) *connection { return q.connectAs(login{tls: q.tls}, node) }

func (q *quorum) connectAs(who login, node int) *connection {
	return &connection{quorum: q, node: node, login: who}
}

// describe waits for a leader that has committed a record.
func (q *quorum) describe() position {
	c := q.connect(0)
	defer c.close()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(retryPause) {
		request := c.begin(describeQuorumAPI).array(1).text(metadataTopic).array(1).i32(0).noTags().noTags().noTags()
		if r, err := c.exchange(request, heartbeatTimeout); err == nil && r.i16() == 0 && r.array() == 1 {
			r.bytes()
			r.array()
			r.i32()
			code, leader, epoch, highWatermark := r.i16(), r.i32(), r.i32(), r.i64()
			if code == 0 && highWatermark > 0 {
				return position{leader - 1, epoch, highWatermark}
			}
		}
		c.turnTo((c.node + 1) % len(q.addresses))
	}
	fail("no leader within a minute")
	return position{}
}

// createTopics creates topics with the names prefix-first and following, unless they exist.
func (q *quorum) createTopics(c *connection, prefix string, first, count, partitions, replication int) {
	request := c.begin(createTopicsAPI).array(count)
	for number := first; number < first+count; number++ {
		request = request.text(fmt.Sprint(prefix, "-", number)).i32(partitions).i16(replication).array(0).array(0).noTags()
	}
	r, err := c.exchange(request.i32(60_000).flag(false).noTags(), time.Minute)
	if err != nil {
		fail("CreateTopics: %v", err)
	}
	r.i32()
	r.array()
	r.bytes()
	r.uuid()
	if code := r.i16(); code != 0 && code != topicAlreadyExists {
		fail("CreateTopics: error %d: %s", code, r.bytes())
	}
}

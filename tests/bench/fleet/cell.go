package main

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const startPatience = 2 * time.Minute

// cell measures writers, each of which waits for its answer, while brokers that have caught up fetch their records.
// With a rate, each writer starts at most that many writes a second.
func cell(q *quorum, brokerCount, writers, rate int, forwarded bool, warm, duration time.Duration) {
	at := q.describe()
	if !forwarded {
		createWritersTopics(q, at, writers)
	}
	brokers := newFleet(q, firstBroker, brokerCount, q.describe())
	brokers.start(true, startPatience)
	for _, b := range brokers {
		if err := b.partition.open(); err != nil {
			fail("a broker's third connection: %v", err)
		}
	}
	if forwarded {
		for _, b := range brokers[:writers] {
			user, topic := b.userAndTopic()
			q.allow(at.leader, user, topic)
		}
	}
	var writes atomic.Int64
	var isOver atomic.Bool
	var writing sync.WaitGroup
	for number := range writers {
		writing.Add(1)
		go func() {
			defer writing.Done()
			if forwarded {
				brokers[number].forward(brokers[(number+1)%brokerCount], &writes, &isOver)
				return
			}
			write(q.connectAs(q.loginOf("writer"), at.leader), fmt.Sprint("writer-", number), rate, &writes, &isOver)
		}()
	}
	totals := func() (fetches, written, failed float64) {
		for _, b := range brokers {
			fetches += float64(b.log.fetches.Load())
		}
		return fetches, float64(writes.Load()), float64(q.failures.count())
	}
	time.Sleep(warm)
	measure := func() map[string]float64 {
		meter, measured := startMeter(q), new(delays)
		fetchesBefore, writtenBefore, failedBefore := totals()
		q.delays.Store(measured)
		time.Sleep(duration)
		q.delays.Store(nil)
		fetches, written, failed := totals()
		figures := meter.stop(at.leader)
		figures["fetches_per_second"] = (fetches - fetchesBefore) / figures["seconds"]
		figures["late_ms"], figures["late_p99_ms"] = measured.meanAnd99th()
		figures["writes_per_second"] = (written - writtenBefore) / figures["seconds"]
		figures["failures"] = failed - failedBefore
		return figures
	}
	// New connections and a new kind of load make even a warm JVM compile again for a while.
	figures := measure()
	for began := time.Now(); figures["compiler_share"] >= *compilerLimit && time.Since(began) < *patience; {
		figures = measure()
	}
	isOver.Store(true)
	writing.Wait()
	brokers.leave()
	figures["epoch"] = float64(at.epoch)
	figures["elections"] = float64(q.describe().epoch - at.epoch)
	report("cell", figures)
}

// createWritersTopics needs a broker, which is gone afterwards.
func createWritersTopics(q *quorum, at position, writers int) {
	if writers == 0 {
		return
	}
	q.allow(at.leader, "CN=writer", "writer-")
	helper := newFleet(q, firstBroker-1, 1, at)
	helper.start(false, startPatience)
	c := q.connect(at.leader)
	defer c.close()
	q.createTopics(c, "writer", 0, writers, 1, 1)
	helper.leave()
}

// setRetention appends the body of an IncrementalAlterConfigs request.
func (m message) setRetention(topic string, value int64) message {
	const topicResource, set = 2, 0
	return m.array(1).i8(topicResource).text(topic).
		array(1).text("retention.ms").i8(set).text(strconv.FormatInt(value, 10)).noTags().noTags().flag(false).noTags()
}

func write(c *connection, topic string, rate int, writes *atomic.Int64, isOver *atomic.Bool) {
	defer c.close()
	var pace <-chan time.Time
	if rate > 0 {
		ticker := time.NewTicker(time.Second / time.Duration(rate))
		defer ticker.Stop()
		pace = ticker.C
	}
	for value := time.Now().UnixMicro(); !isOver.Load(); value++ {
		if pace != nil {
			<-pace
		}
		request := c.begin(alterConfigsAPI).setRetention(topic, value)
		r, err := c.exchange(request, time.Minute)
		if err != nil {
			fail("IncrementalAlterConfigs: %v", err)
		}
		r.take(4 + 1)
		switch code := r.i16(); code {
		case 0:
			writes.Add(1)
		case notController:
			c.turnTo(c.quorum.describe().leader)
		default:
			fail("IncrementalAlterConfigs: error %d: %s", code, r.bytes())
		}
	}
}

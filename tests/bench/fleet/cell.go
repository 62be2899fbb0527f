package main

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const startPatience = 30 * time.Second

// cell measures writers, each of which waits for its answer, beside brokers that have caught up.
func cell(q *quorum, brokerCount, writers int, warm, duration time.Duration) {
	at := q.describe()
	createWritersTopics(q, at, writers)
	brokers := newFleet(q, firstBroker, brokerCount, q.describe())
	brokers.start(true, startPatience)
	for _, b := range brokers {
		if err := b.partition.open(time.Now().Add(heartbeatTimeout)); err != nil {
			fail("a broker's third connection: %v", err)
		}
	}
	var writes atomic.Int64
	var isOver atomic.Bool
	var writing sync.WaitGroup
	for number := range writers {
		writing.Add(1)
		go func() {
			defer writing.Done()
			write(q.connect(at.leader), fmt.Sprint("writer-", number), &writes, &isOver)
		}()
	}
	totals := func() (sums [5]float64) {
		for _, b := range brokers {
			sums[0] += float64(b.log.fetches.Load())
			sums[1] += float64(b.log.batches.Load())
			sums[2] += float64(b.log.lateMicros.Load())
		}
		sums[3], sums[4] = float64(writes.Load()), float64(q.failures.Load())
		return sums
	}
	time.Sleep(warm)
	meter, before := startMeter(q), totals()
	time.Sleep(duration)
	after := totals()
	figures := meter.stop(at.leader)
	isOver.Store(true)
	writing.Wait()
	brokers.leave()
	figures["fetches_per_second"] = (after[0] - before[0]) / figures["seconds"]
	figures["late_ms"] = (after[2] - before[2]) / max(after[1]-before[1], 1) / 1000
	figures["writes_per_second"] = (after[3] - before[3]) / figures["seconds"]
	figures["failures"] = after[4] - before[4]
	figures["elections"] = float64(q.describe().epoch - at.epoch)
	report("cell", figures)
}

// createWritersTopics needs a broker, which is gone afterwards.
func createWritersTopics(q *quorum, at position, writers int) {
	if writers == 0 {
		return
	}
	helper := newFleet(q, firstBroker-1, 1, at)
	helper.start(false, startPatience)
	c := q.connect(at.leader)
	defer c.close()
	q.createTopics(c, "writer", 0, writers, 1, 1)
	helper.leave()
}

func write(c *connection, topic string, writes *atomic.Int64, isOver *atomic.Bool) {
	defer c.close()
	const topicResource, set = 2, 0
	for value := time.Now().UnixMicro(); !isOver.Load(); value++ {
		request := c.begin(alterConfigsAPI).array(1).i8(topicResource).text(topic).
			array(1).text("retention.ms").i8(set).text(strconv.FormatInt(value, 10)).noTags().noTags().flag(false).noTags()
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

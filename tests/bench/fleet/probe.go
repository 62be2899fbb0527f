package main

import (
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// The victim dies so long after the probe begins, when the load has built up.
const victimsLife = time.Second

// A probe watches what must hold under any load: a bystander's writes and the heartbeats are answered soon, a dead
// broker is fenced, no living one is, and the leader stays.
type probe struct {
	quorum   *quorum
	watcher  *watcher
	victim   *broker // nil if nobody dies
	diesAt   time.Time
	at       position
	failures int64
	meter    *meter
	longest  time.Duration // of the bystander's writes
	isOver   atomic.Bool
	writing  sync.WaitGroup
}

func startProbe(q *quorum, w *watcher, victim *broker) *probe {
	p := &probe{quorum: q, watcher: w, victim: victim, at: q.describe(), failures: q.failures.count()}
	w.Lock()
	w.livingFenced = 0
	w.Unlock()
	c := q.connect(p.at.leader)
	p.write(c) // opens the connection
	p.longest = 0
	q.longestHeartbeat.Store(0)
	p.meter = startMeter(q)
	if victim != nil {
		p.diesAt = time.Now().Add(victimsLife)
		time.AfterFunc(victimsLife, victim.crash)
	}
	p.writing.Add(1)
	go func() {
		defer p.writing.Done()
		defer c.close()
		for !p.isOver.Load() {
			p.write(c)
			time.Sleep(250 * time.Millisecond)
		}
	}()
	return p
}

// write sets a config, at whichever node leads.
func (p *probe) write(c *connection) {
	const clientMetrics, set = 16, 0
	began := time.Now()
	for {
		request := c.begin(alterConfigsAPI).array(1).i8(clientMetrics).text("bystander").array(1).text("interval.ms").i8(set).
			text(strconv.FormatInt(1000+began.UnixMicro()%1_000_000, 10)).noTags().noTags().flag(false).noTags()
		r, err := c.exchange(request, time.Minute)
		if err == nil {
			r.take(4 + 1)
			if r.i16() == 0 {
				break
			}
		}
		c.turnTo(p.quorum.describe().leader)
		time.Sleep(retryPause)
	}
	p.longest = max(p.longest, time.Since(began))
}

// fencedAfter is the time from the victim's death until its fencing was read from the log; 0 until then.
func (p *probe) fencedAfter() time.Duration {
	p.watcher.Lock()
	defer p.watcher.Unlock()
	if !p.watcher.fenced[p.victim.id] {
		return 0
	}
	return p.watcher.fencedAt[p.victim.id].Sub(p.diesAt)
}

// awaitFencing returns when the victim is fenced, or after three sessions.
func (p *probe) awaitFencing() {
	for p.fencedAfter() == 0 && time.Since(p.diesAt) < 3*session {
		time.Sleep(20 * time.Millisecond)
	}
}

// stop returns the figures. A victim that is not fenced has -1. `then` is called before the elections are counted.
func (p *probe) stop(then func()) map[string]float64 {
	figures := p.meter.stop(p.at.leader)
	p.isOver.Store(true)
	p.writing.Wait()
	figures["write_s"] = p.longest.Seconds()
	figures["heartbeat_s"] = time.Duration(p.quorum.longestHeartbeat.Load()).Seconds()
	if p.victim != nil {
		p.awaitFencing()
		if figures["fenced_s"] = p.fencedAfter().Seconds(); figures["fenced_s"] == 0 {
			figures["fenced_s"] = -1
		}
	}
	then()
	after := p.quorum.describe()
	p.watcher.Lock()
	figures["living_fenced"] = float64(p.watcher.livingFenced)
	p.watcher.Unlock()
	figures["elections"] = float64(after.epoch - p.at.epoch)
	figures["records"] = float64(after.highWatermark - p.at.highWatermark)
	figures["failures"] = float64(p.quorum.failures.count() - p.failures)
	return figures
}

// limitCPU stops the controllers for 60 of every 100 ms, as the limit of a container does, until this program ends.
func limitCPU(q *quorum) {
	signal := func(which syscall.Signal) {
		for _, pid := range q.pids {
			syscall.Kill(pid, which)
		}
	}
	for {
		signal(syscall.SIGSTOP)
		time.Sleep(60 * time.Millisecond)
		signal(syscall.SIGCONT)
		time.Sleep(40 * time.Millisecond)
	}
}

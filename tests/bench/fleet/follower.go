package main

import (
	"context"
	"sync/atomic"
	"time"
)

var metadataTopicID = uuid{15: 1}

// A follower fetches the metadata log as a broker does, and keeps only its place in it.
type follower struct {
	id         int // -1 for a client that is no replica
	connection *connection
	epoch      int
	offset     int64
	lastEpoch  int
	unproven   []batch // fetched, and not yet known to be committed

	leader      atomic.Int32 // the index of the node that has last answered as the leader
	leaderEpoch atomic.Int32
	committed   atomic.Int64 // it has all records below, and knows that they are committed
	fetches     atomic.Int64
	onRecords   func(count int, records reader)
}

type batch struct {
	base, end, timestampMs int64
}

// newFollower begins at the high watermark of the position; at 0, it has an empty disk.
func newFollower(q *quorum, id int, at position) *follower {
	f := &follower{id: id, connection: q.connect(at.leader), epoch: at.epoch, offset: at.highWatermark}
	if f.offset > 0 {
		f.lastEpoch = at.epoch
	}
	f.leader.Store(int32(at.leader))
	f.committed.Store(f.offset)
	return f
}

func (f *follower) run(ctx context.Context) {
	c := f.connection
	defer c.close()
	for ctx.Err() == nil {
		if err := f.fetch(ctx); err != nil {
			c.quorum.failures.add("Fetch", err)
			c.turnTo((c.node + 1) % len(c.quorum.addresses))
			time.Sleep(retryPause)
		}
	}
}

func (f *follower) fetch(ctx context.Context) error {
	c := f.connection
	request := c.begin(fetchAPI).i32(fetchWaitMs).i32(0).i32(fetchBytes).i8(0).i32(0).i32(-1).
		array(1).uuid(metadataTopicID).array(1).
		i32(0).i32(f.epoch).i64(f.offset).i32(f.lastEpoch).i64(-1).i32(0).
		varint(2).varint(0).varint(16).uuid(directoryOf(f.id)).varint(1).varint(8).i64(f.committed.Load()).
		noTags().array(0).text("").
		varint(2).varint(0).varint(len(c.quorum.clusterID) + 1).text(c.quorum.clusterID).
		varint(1).varint(13).i32(f.id).i64(-1).noTags()
	r, err := c.exchange(request, fetchTimeout)
	if err != nil {
		return err
	}
	f.fetches.Add(1)
	r.i32()
	if code := r.i16(); code != 0 {
		fail("Fetch: error %d", code)
	}
	r.take(4 + 1 + 16 + 1 + 4) // the session, and which partition this is
	code, highWatermark := r.i16(), r.i64()
	r.take(8 + 8)
	r.take(r.array() * 17)
	r.i32()
	records := r.bytes()
	leader, snapshot := -1, batch{end: -1}
	snapshotEpoch := 0
	r.tags(func(tag int, value reader) {
		switch tag {
		case 0:
			f.truncate(value.i32(), value.i64())
			highWatermark = -1
		case 1:
			leader = value.i32()
			f.epoch = max(f.epoch, value.i32())
		case 2:
			snapshot.end, snapshotEpoch = value.i64(), value.i32()
		}
	})
	switch {
	case code != 0 && leader > 0:
		c.turnTo(leader - 1)
	case code != 0:
		c.turnTo((c.node + 1) % len(c.quorum.addresses))
		time.Sleep(retryPause)
	case snapshot.end >= 0:
		return f.download(ctx, snapshot.end, snapshotEpoch)
	default:
		f.leader.Store(int32(c.node))
		f.leaderEpoch.Store(int32(f.epoch))
		f.append(records)
		f.commit(highWatermark)
	}
	return nil
}

func (f *follower) append(records reader) {
	for len(records) >= 12 {
		base, size := records.i64(), records.i32()
		if size > len(records) {
			return // Kafka may cut the last batch short
		}
		body := records.take(size)
		f.lastEpoch = body.i32()
		body.take(1 + 4)
		isControl := body.i16()&0x20 != 0
		f.offset = base + int64(body.i32()) + 1
		f.unproven = append(f.unproven, batch{base, f.offset, body.i64()})
		if f.onRecords != nil && !isControl {
			body.take(8 + 8 + 2 + 4)
			count := body.i32()
			f.onRecords(count, body)
		}
	}
}

func (f *follower) commit(highWatermark int64) {
	now, count := time.Now().UnixMicro(), 0
	for ; count < len(f.unproven) && f.unproven[count].end <= highWatermark; count++ {
		f.connection.quorum.delays.Load().add(now - f.unproven[count].timestampMs*1000)
	}
	f.unproven = append(f.unproven[:0], f.unproven[count:]...)
	f.committed.Store(max(f.committed.Load(), min(highWatermark, f.offset)))
}

func (f *follower) truncate(epoch int, end int64) {
	for len(f.unproven) > 0 && f.unproven[len(f.unproven)-1].base >= end {
		f.unproven = f.unproven[:len(f.unproven)-1]
	}
	f.offset, f.lastEpoch = min(f.offset, end), epoch
}

// download fetches a snapshot and throws it away. As a broker does, it goes on where it was after a timeout.
func (f *follower) download(ctx context.Context, end int64, epoch int) error {
	if f.onRecords != nil {
		fail("the client that reads every record fell behind the start of the log")
	}
	c := f.connection
	for place, size, failures := int64(0), int64(1), 0; place < size; {
		if ctx.Err() != nil {
			return nil
		}
		request := c.begin(fetchSnapshotAPI).i32(f.id).i32(fetchBytes).array(1).text(metadataTopic).array(1).
			i32(0).i32(f.epoch).i64(end).i32(epoch).noTags().i64(place).varint(1).varint(0).varint(16).uuid(directoryOf(f.id)).
			noTags().noTags()
		r, err := c.exchange(request, fetchTimeout)
		if err != nil {
			if failures++; failures == 5 {
				return err
			}
			c.quorum.failures.add("FetchSnapshot", err)
			continue
		}
		r.take(4 + 2 + 1)
		r.bytes()
		r.take(1 + 4)
		if r.i16() != 0 {
			return nil // the next Fetch finds the leader, or a newer snapshot
		}
		r.take(8 + 4 + 1)
		size = r.i64()
		r.i64()
		place, failures = place+int64(len(r.bytes())), 0
	}
	f.offset, f.lastEpoch, f.unproven = end, epoch, nil
	f.committed.Store(end)
	return nil
}

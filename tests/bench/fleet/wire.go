package main

import (
	"encoding/binary"
	"io"
	"net"
	"time"
)

// An api is a key of Kafka's protocol, with the version that is sent. All of these versions are flexible.
type api struct{ key, version int }

var (
	fetchAPI          = api{1, 18}
	apiVersionsAPI    = api{18, 3}
	createTopicsAPI   = api{19, 7}
	deleteTopicsAPI   = api{20, 6}
	createAclsAPI     = api{30, 3}
	alterConfigsAPI   = api{44, 1}
	describeQuorumAPI = api{55, 0}
	alterPartitionAPI = api{56, 3}
	envelopeAPI       = api{58, 0}
	fetchSnapshotAPI  = api{59, 1}
	registrationAPI   = api{62, 4}
	heartbeatAPI      = api{63, 1}
	unregisterAPI     = api{64, 0}
)

const (
	requestTimedOut    = 7
	topicAlreadyExists = 36
	notController      = 41
	metadataTopic      = "__cluster_metadata"
)

type uuid [16]byte

// A message is a request that is being written.
type message []byte

func (m message) i8(n int) message     { return append(m, byte(n)) }
func (m message) i16(n int) message    { return binary.BigEndian.AppendUint16(m, uint16(n)) }
func (m message) i32(n int) message    { return binary.BigEndian.AppendUint32(m, uint32(n)) }
func (m message) i64(n int64) message  { return binary.BigEndian.AppendUint64(m, uint64(n)) }
func (m message) varint(n int) message { return binary.AppendUvarint(m, uint64(n)) }
func (m message) array(n int) message  { return m.varint(n + 1) }
func (m message) text(s string) message {
	return append(m.array(len(s)), s...)
}
func (m message) uuid(u uuid) message { return append(m, u[:]...) }
func (m message) noTags() message     { return append(m, 0) }
func (m message) flag(is bool) message {
	if is {
		return m.i8(1)
	}
	return m.i8(0)
}

// A reader is the unread rest of a response or a record. Reading past its end panics, which ends the benchmark.
type reader []byte

func (r *reader) take(n int) reader {
	taken := (*r)[:n]
	*r = (*r)[n:]
	return taken
}
func (r *reader) i8() int       { return int(int8(r.take(1)[0])) }
func (r *reader) i16() int      { return int(int16(binary.BigEndian.Uint16(r.take(2)))) }
func (r *reader) i32() int      { return int(int32(binary.BigEndian.Uint32(r.take(4)))) }
func (r *reader) i64() int64    { return int64(binary.BigEndian.Uint64(r.take(8))) }
func (r *reader) uuid() uuid    { return uuid(r.take(16)) }
func (r *reader) array() int    { return max(r.varint()-1, 0) }
func (r *reader) bytes() reader { return r.take(r.array()) }

func (r *reader) varint() int {
	n, size := binary.Uvarint(*r)
	r.take(size)
	return int(n)
}

func (r *reader) zigzag() int {
	n, size := binary.Varint(*r)
	r.take(size)
	return int(n)
}

func (r *reader) ids() []int {
	ids := make([]int, r.array())
	for i := range ids {
		ids[i] = r.i32()
	}
	return ids
}

// tags calls visit for each tagged field.
func (r *reader) tags(visit func(tag int, value reader)) {
	for count := r.varint(); count > 0; count-- {
		tag := r.varint()
		visit(tag, r.take(r.varint()))
	}
}

// A connection asks one controller at a time. After a failure it turns to the next one.
type connection struct {
	quorum       *quorum
	node         int
	socket       net.Conn
	out, in      []byte
	login        login
	failedSetups [3]int // in a row, for each node
}

// open has its own timeout, as in a broker, which doubles after each failed handshake.
func (c *connection) open() error {
	if c.socket != nil {
		return nil
	}
	dialer := net.Dialer{Deadline: time.Now().Add(min(setupTimeout<<min(c.failedSetups[c.node], 2), setupTimeoutMax))}
	if c.login.source != nil {
		dialer.LocalAddr = &net.TCPAddr{IP: c.login.source}
	}
	socket, err := dialer.Dial("tcp", c.quorum.addresses[c.node])
	if err != nil {
		return err
	}
	c.socket = socket
	if c.login.tls == nil {
		return nil
	}
	secured := secure(socket, c.login.tls)
	secured.SetDeadline(dialer.Deadline)
	c.socket = secured
	if err := secured.Handshake(); err != nil {
		c.failedSetups[c.node]++
		return err
	}
	c.failedSetups[c.node] = 0
	return nil
}

func (c *connection) close() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}

// turnTo closes the connection, unless it is to this node already.
func (c *connection) turnTo(node int) {
	if node != c.node {
		c.close()
		c.node = node
	}
}

// begin returns the header of a request, to which the caller appends the body.
func (c *connection) begin(a api) message {
	return append(message(c.out[:0]).i32(0).i16(a.key).i16(a.version).i32(1).i16(5), "fleet"...).noTags()
}

// exchange returns the body of the response, which is valid until the next exchange.
func (c *connection) exchange(request message, timeout time.Duration) (body reader, err error) {
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	isNew := c.socket == nil
	if err = c.open(); err != nil {
		return nil, err
	}
	if isBroker := c.login.source != nil; isNew && isBroker {
		c.out = nil // that buffer has the request
		if _, err = c.exchange(c.begin(apiVersionsAPI).text("fleet").text("1").noTags(), timeout); err != nil {
			return nil, err
		}
	}
	c.socket.SetDeadline(time.Now().Add(timeout))
	c.out = request
	binary.BigEndian.PutUint32(request, uint32(len(request)-4))
	if _, err = c.socket.Write(request); err != nil {
		return nil, err
	}
	if c.in == nil {
		c.in = make([]byte, 4096)
	}
	have, err := io.ReadAtLeast(c.socket, c.in, 4)
	if err != nil {
		return nil, err
	}
	size := 4 + int(binary.BigEndian.Uint32(c.in))
	if size > len(c.in) {
		c.in = append(c.in[:have], make([]byte, size+size/4-have)...)
	}
	if _, err = io.ReadFull(c.socket, c.in[have:size]); err != nil {
		return nil, err
	}
	return c.in[9:size], nil // after the length, the correlation id and the header's empty tags
}

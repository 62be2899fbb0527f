package main

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	crowdBrokers, crowdTopics = 30, 400
	crowdTimeout              = 10 * time.Second
	password                  = "password-of-the-crowd"
)

// A crowd is clients of YAKt's leader that all do the same, again and again. `visit` returns false if it has failed.
type crowd struct {
	name    string
	clients int
	visit   func(v *visitor) bool
}

var crowds = []crowd{
	{"connect, Kafka", 900, func(v *visitor) bool {
		c := v.quorum.connect(v.leader)
		defer c.close()
		_, err := c.exchange(c.begin(apiVersionsAPI).text("fleet").text("1").noTags(), crowdTimeout)
		return err == nil
	}},
	{"connect, HTTP", 900, func(v *visitor) bool { return v.get("/livez", "") }},
	{"connect, lines", 900, func(v *visitor) bool { defer v.close(); return v.ask("PING") }},
	{"logins", 300, func(v *visitor) bool {
		if v.number%2 == 0 {
			return v.get("/status", base64.StdEncoding.EncodeToString([]byte("crowd:"+password)))
		}
		defer v.close()
		return v.ask("AUTH crowd password=" + password + strings.Repeat("x", v.number%4/3)) // a quarter are wrong
	}},
	{"lists", 200, func(v *visitor) bool {
		if v.number%2 == 0 {
			return v.get("/v1/topics", "")
		}
		return v.ask("PARTITION LIST limit=10000")
	}},
	{"watches", 564, func(v *visitor) bool {
		if v.number < 64 {
			return v.ask(fmt.Sprintf("CONFIG SET topic/topic-%d retention.ms=%d", v.number, time.Now().UnixMicro()))
		}
		if v.socket == nil {
			return v.ask("WATCH")
		}
		v.socket.SetDeadline(time.Now().Add(crowdTimeout))
		_, err := v.lines.Discard(4096)
		return err == nil
	}},
	{"past and WHATIF", 100, func(v *visitor) bool {
		topic := fmt.Sprint("topic-", v.number)
		return v.ask([]string{"HISTORY topic/" + topic, "BLAME " + topic + ":1", fmt.Sprint("TOPIC LIST at=", 5000+100*v.number),
			fmt.Sprintf("WHATIF DOWN brokers=[%d,%d]", firstBroker+v.number%crowdBrokers, firstBroker+time.Now().Nanosecond()%crowdBrokers)}[v.number%4])
	}},
	{"large commands", 8, func(v *visitor) bool {
		return v.ask(fmt.Sprintf("TOPIC CREATE large-%d partitions=3000 replication=3", v.number)) &&
			v.ask(fmt.Sprint("TOPIC DELETE large-", v.number))
	}},
}

// A visitor is one client of a crowd.
type visitor struct {
	quorum         *quorum
	leader, number int
	ended          context.Context
	socket         net.Conn
	lines          *bufio.Reader
	release        func() bool
}

func (v *visitor) open(address string) bool {
	socket, err := net.DialTimeout("tcp", address, crowdTimeout)
	if err != nil {
		return false
	}
	socket.(*net.TCPConn).SetLinger(0) // thousands of closed connections would use up the ports
	v.release = context.AfterFunc(v.ended, func() { socket.Close() })
	if v.socket = socket; v.quorum.tls != nil {
		v.socket = secure(socket, v.quorum.tls)
	}
	v.lines = bufio.NewReader(v.socket)
	return true
}

func (v *visitor) close() {
	if v.socket != nil {
		v.release()
		v.socket.Close()
		v.socket = nil
	}
}

// ask sends a line, and reads its reply.
func (v *visitor) ask(line string) bool {
	if v.socket == nil && !v.open(v.quorum.lineAddresses[v.leader]) {
		return false
	}
	v.socket.SetDeadline(time.Now().Add(crowdTimeout))
	for _, err := io.WriteString(v.socket, line+"\n"); err == nil; {
		var reply string
		if reply, err = v.lines.ReadString('\n'); strings.HasPrefix(reply, "OK") || strings.HasPrefix(reply, "ERR") {
			return reply[0] == 'O'
		}
	}
	v.close()
	return false
}

// get sends a request over a new connection, and reads the response.
func (v *visitor) get(path, login string) bool {
	if !v.open(v.quorum.httpAddresses[v.leader]) {
		return false
	}
	defer v.close()
	v.socket.SetDeadline(time.Now().Add(crowdTimeout))
	if login != "" {
		login = "authorization: Basic " + login + "\r\n"
	}
	fmt.Fprintf(v.socket, "GET %s HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\n%s\r\n", path, login)
	status, _ := v.lines.ReadString('\n')
	io.Copy(io.Discard, v.lines)
	return strings.Contains(status, " 200")
}

// runCrowds sends one crowd after the other at the leader. Each stays for a session timeout, and until a broker that
// died meanwhile is fenced.
func runCrowds(q *quorum, names []string, scale float64) {
	at := q.describe()
	all := newFleet(q, firstBroker, crowdBrokers+len(crowds), at)
	w := watch(q, all)
	all[:crowdBrokers].start(true, *patience)
	c := q.connect(at.leader)
	for first := 0; first < int(crowdTopics*scale); first += topicsAtOnce {
		q.createTopics(c, "topic", first, topicsAtOnce, partitionsOfTopic, racks)
	}
	c.close()
	if admin := (&visitor{quorum: q, leader: at.leader, ended: context.Background()}); !admin.ask("SCRAM SET crowd password=" + password) {
		fail("the crowd's user could not be made")
	}
	q.beginLimit()
	for place, crowd := range crowds {
		if names[0] != "all" && !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(crowd.name, name) }) {
			continue
		}
		victim := all[crowdBrokers+place:][:1]
		victim[0].log.leader.Store(int32(q.describe().leader))
		victim.start(false, *patience)
		probe := startProbe(q, w, victim[0])
		ended, end := context.WithCancel(context.Background())
		var served, refused atomic.Int64
		var visiting sync.WaitGroup
		for number := range max(int(float64(crowd.clients)*scale), 4) {
			visiting.Add(1)
			go func() {
				defer visiting.Done()
				v := &visitor{quorum: q, leader: probe.at.leader, number: number, ended: ended}
				defer v.close()
				for ended.Err() == nil {
					if crowd.visit(v) {
						served.Add(1)
					} else if ended.Err() == nil {
						refused.Add(1)
						time.Sleep(retryPause)
					}
				}
			}()
		}
		time.Sleep(session)
		probe.awaitFencing()
		figures := probe.stop(func() { end(); visiting.Wait() })
		figures["served"], figures["refused"] = float64(served.Load()), float64(refused.Load())
		report(crowd.name, figures)
		progress(fmt.Sprintf("%s: %.0f elections", crowd.name, figures["elections"]))
		startProbe(q, w, nil).stop(func() {}) // returns when what the crowd has left is done, so that a write commits
	}
}

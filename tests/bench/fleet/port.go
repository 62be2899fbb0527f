package main

import (
	"net"
	"os"
	"sync"
	"syscall"
)

// A clientPort is the port that a broker registers. It is bound from the start, so that no other program can take it.
// As with a real broker, it refuses connections until the broker is unfenced.
type clientPort struct {
	sync.Mutex
	number   int
	socket   *os.File // nil once the port is closed
	listener net.Listener
}

func bindPort(host net.IP) *clientPort {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte(host)})
	}
	if err != nil {
		fail("bind a broker's port: %v", err)
	}
	address, _ := syscall.Getsockname(fd)
	return &clientPort{number: address.(*syscall.SockaddrInet4).Port, socket: os.NewFile(uintptr(fd), "port")}
}

// listen accepts connections from now on, and closes each at once.
func (p *clientPort) listen() {
	p.Lock()
	defer p.Unlock()
	if p.socket == nil || p.listener != nil {
		return
	}
	err := syscall.Listen(int(p.socket.Fd()), 50)
	if err == nil {
		p.listener, err = net.FileListener(p.socket)
	}
	if err != nil {
		fail("listen on a broker's port: %v", err)
	}
	go func() {
		for {
			connection, err := p.listener.Accept()
			if err != nil {
				return
			}
			connection.Close()
		}
	}()
}

func (p *clientPort) close() {
	p.Lock()
	defer p.Unlock()
	if p.listener != nil {
		p.listener.Close()
	}
	p.socket.Close()
	p.socket = nil
}

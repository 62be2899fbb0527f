package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net"
	"time"
)

// A login is who a client is, and where it connects from.
type login struct {
	tls    *tls.Config // nil without TLS
	source net.IP      // nil for the address that all clients other than brokers share
}

// loginOf issues a certificate with this name in the secured configuration. Otherwise all clients have the same login.
func (q *quorum) loginOf(name string) login {
	if q.signer == nil {
		return login{tls: q.tls}
	}
	authority := must(x509.ParseCertificate(q.signer.Certificate[0]))
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	fields := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    authority.NotBefore,
		NotAfter:     authority.NotBefore.AddDate(1, 0, 0),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	certificate := must(x509.CreateCertificate(rand.Reader, fields, authority, key.Public(), q.signer.PrivateKey))
	config := q.tls.Clone()
	config.Certificates = []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}}
	return login{tls: config}
}

// brokerLogin gives each broker its own loopback address, as it has its own machine in a real cluster.
func (q *quorum) brokerLogin(id int) login {
	own := q.loginOf(fmt.Sprint("broker", id))
	own.source = net.IP{127, 1, byte(id / 250), byte(1 + id%250)}
	if *oneAddress {
		own.source = net.IP{127, 0, 0, 1}
	}
	return own
}

// secure starts TLS on a connection, and expects a certificate for the address that it leads to.
func secure(socket net.Conn, config *tls.Config) *tls.Conn {
	config = config.Clone()
	config.ServerName = socket.RemoteAddr().(*net.TCPAddr).IP.String()
	return tls.Client(socket, config)
}

// allow lets a user do everything with the topics of a prefix, if the configuration has ACLs.
func (q *quorum) allow(leader int, user, prefix string) {
	if q.signer == nil {
		return
	}
	const topicResource, prefixed, all, allowed = 2, 4, 2, 3
	c := q.connect(leader)
	defer c.close()
	request := c.begin(createAclsAPI).array(1).i8(topicResource).text(prefix).i8(prefixed).
		text("User:" + user).text("*").i8(all).i8(allowed).noTags().noTags()
	r := must(c.exchange(request, time.Minute))
	r.take(4 + 1)
	r.requireSuccess("CreateAcls")
}

func must[T any](value T, err error) T {
	if err != nil {
		fail("%v", err)
	}
	return value
}

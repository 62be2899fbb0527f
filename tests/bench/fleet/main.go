// Brokers and writers that speak Kafka's protocol to three controllers, YAKt's or Kafka's. The brokers register, send
// heartbeats and fetch the metadata log as Kafka's do, but store nothing. tests/bench/brokers.py runs this program, which
// prints one line of JSON for each measurement. Not part of the product.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

var patience = flag.Duration("patience", 2*time.Minute, "how long a step of a scenario may take")
var oneAddress = flag.Bool("one-address", false, "all brokers have the address of the other clients")
var compilerLimit = flag.Float64("compiler-limit", 1, "measure a cell again while JVMs compile for this share of their CPU time")

func main() {
	servers := flag.String("servers", "", "host:port of the controllers 1, 2 and 3, by comma")
	pids := flag.String("pids", "", "their process ids, by comma")
	cluster := flag.String("cluster", "", "the cluster id")
	authority := flag.String("authority", "", "use TLS, and trust the certificate in this file")
	brokers := flag.Int("brokers", 200, "how many brokers")
	writers := flag.Int("writers", 1, "how many writers")
	rate := flag.Int("rate", 0, "writes a second of each writer; 0 is as many as possible")
	forwarded := flag.Bool("forwarded", false, "the writers are brokers, which forward requests and change ISRs")
	warm := flag.Duration("warm", time.Second/2, "how long to run before measuring")
	duration := flag.Duration("duration", 2*time.Second, "how long to measure")
	partitions := flag.Int("partitions", 0, "run the scenarios with so many partitions, instead of writers")
	fencedStart := flag.Bool("fenced", false, "in the scenarios, the brokers are fenced before they all start")
	onlyStart := flag.Bool("only-start", false, "end the scenarios after the first")
	crowdNames := flag.String("crowds", "", "send these crowds at the leader instead: all, or parts of their names, by comma")
	scale := flag.Float64("scale", 1, "of the crowds and their cluster")
	lines := flag.String("lines", "", "host:port of the controllers' line ports, for the crowds")
	http := flag.String("http", "", "the same for HTTP")
	user := flag.String("user", "", "log in with the certificate in this file plus .pem, and the key in it plus .key")
	signer := flag.String("signer", "", "give each broker and user a certificate, signed with this key of the authority, and ACLs")
	limit := flag.Bool("limit", false, "stop the controllers for 60 of every 100 ms")
	flag.Parse()
	q := &quorum{addresses: strings.Split(*servers, ","), clusterID: *cluster, hasLimit: *limit,
		lineAddresses: strings.Split(*lines, ","), httpAddresses: strings.Split(*http, ",")}
	for _, word := range strings.Split(*pids, ",") {
		pid, err := strconv.Atoi(word)
		if err != nil || pid <= 0 {
			fail("-pids needs process ids, not %q", *pids)
		}
		q.pids = append(q.pids, pid)
	}
	if *authority != "" {
		pem, _ := os.ReadFile(*authority)
		q.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		if !q.tls.RootCAs.AppendCertsFromPEM(pem) {
			fail("%s has no certificate", *authority)
		}
	}
	if *user != "" {
		certificate, err := tls.LoadX509KeyPair(*user+".pem", *user+".key")
		if err != nil {
			fail("%v", err)
		}
		q.tls.Certificates = []tls.Certificate{certificate}
	}
	if *signer != "" {
		pair := must(tls.LoadX509KeyPair(*authority, *signer))
		q.signer = &pair
		q.tls = q.loginOf("admin").tls
	}
	if *crowdNames != "" {
		runCrowds(q, strings.Split(*crowdNames, ","), *scale)
	} else if *partitions > 0 {
		scenarios(q, *brokers, *partitions, *fencedStart, *onlyStart)
	} else {
		cell(q, *brokers, *writers, *rate, *forwarded, *warm, *duration)
	}
}

func report(name string, figures map[string]float64) {
	json.NewEncoder(os.Stdout).Encode(map[string]any{"name": name, "figures": figures})
}

func progress(text string) {
	fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), text)
}

func fail(format string, values ...any) {
	json.NewEncoder(os.Stdout).Encode(map[string]any{"failure": fmt.Sprintf(format, values...)})
	os.Exit(1)
}

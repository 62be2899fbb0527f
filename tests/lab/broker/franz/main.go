// A client on franz-go, for ../clients.py.
//
//	franz produce|produce-plain|produce-once BOOTSTRAP TOPIC    writes each line of standard input as a record
//	franz consume BOOTSTRAP TOPIC COUNT [GROUP]                 prints so many records, and commits them
//	franz obey BOOTSTRAP                                        see obey.go
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if os.Args[1] == "obey" {
		obey(os.Args[2])
		return
	}
	mode, topic := os.Args[1], os.Args[3]
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[2], ",")...), kgo.MetadataMinAge(200 * time.Millisecond)}
	switch mode {
	case "consume":
		options = append(options, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(500*time.Millisecond))
		if len(os.Args) > 5 {
			options = append(options, kgo.ConsumerGroup(os.Args[5]))
		}
	case "produce-plain":
		options = append(options, kgo.DisableIdempotentWrite())
	case "produce-once":
		options = append(options, kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
	}
	client, err := kgo.NewClient(options...)
	check(err)
	defer client.Close()
	if mode == "consume" {
		consume(client)
	} else {
		produce(client, topic)
	}
}

func produce(client *kgo.Client, topic string) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		record := &kgo.Record{Topic: topic, Value: []byte(lines.Text())}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(context.Background()))
}

func consume(client *kgo.Client) {
	left, err := strconv.Atoi(os.Args[4])
	check(err)
	for left > 0 {
		fetches := client.PollRecords(context.Background(), left)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		for _, record := range fetches.Records() {
			fmt.Println(string(record.Value))
			left--
		}
	}
	if len(os.Args) > 5 {
		check(client.CommitUncommittedOffsets(context.Background()))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Carries out the lines that ../actors.py describes, and answers each with one line.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func obey(servers string) {
	ctx := context.Background()
	connect := func(more ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(more, kgo.SeedBrokers(strings.Split(servers, ",")...),
			kgo.MetadataMinAge(200*time.Millisecond), kgo.FetchMaxWait(500*time.Millisecond))...)
		check(err)
		return client
	}
	producers := map[string]*kgo.Client{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		producer, values := producers[words[1]], []string{}
		var err error
		switch words[0] {
		case "init":
			producers[words[1]] = connect(kgo.TransactionalID(words[2]), kgo.TransactionTimeout(2*time.Minute))
			_, _, err = producers[words[1]].ProducerID(ctx)
		case "begin":
			err = producer.BeginTransaction()
		case "send":
			err = producer.ProduceSync(ctx, &kgo.Record{Topic: words[2], Value: []byte(words[3])}).FirstErr()
		case "commit", "abort":
			err = producer.EndTransaction(ctx, words[0] == "commit")
		case "read":
			options := []kgo.Opt{kgo.ConsumeTopics(words[1]), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
			if len(words) > 2 {
				options = append(options, kgo.ConsumerGroup(words[2]), kgo.ServerSideBalancer())
			}
			consumer := connect(options...)
			for len(values) == 0 || values[len(values)-1] != "end" {
				consumer.PollFetches(ctx).EachRecord(func(one *kgo.Record) { values = append(values, string(one.Value)) })
			}
			if len(words) > 2 {
				err = consumer.CommitUncommittedOffsets(ctx)
			}
			consumer.Close()
		}
		if err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok", strings.Join(values, " "))
		}
	}
}

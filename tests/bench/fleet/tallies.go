package main

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
)

const bucketMicros, longestDelayMicros = 100, 10_000_000

// delays counts propagation delays: the time from a batch's timestamp until a broker knows that it is committed.
type delays struct {
	sumMicros atomic.Int64
	buckets   [longestDelayMicros/bucketMicros + 1]atomic.Int64 // the last one also counts all longer delays
}

func (d *delays) add(micros int64) {
	if d != nil {
		d.sumMicros.Add(micros)
		d.buckets[min(max(micros, 0), longestDelayMicros)/bucketMicros].Add(1)
	}
}

// meanAnd99th returns milliseconds; both are 0 if nothing was counted.
func (d *delays) meanAnd99th() (mean, percentile float64) {
	var total, below int64
	for i := range d.buckets {
		total += d.buckets[i].Load()
	}
	for i := 0; below*100 < total*99; i++ {
		below += d.buckets[i].Load()
		percentile = float64((i+1)*bucketMicros) / 1000
	}
	return float64(d.sumMicros.Load()) / float64(max(total, 1)) / 1000, percentile
}

var errRequestTimedOut = errors.New("REQUEST_TIMED_OUT")

// failures counts the requests that timed out, or whose connection was refused or closed, by API and cause.
type failures struct {
	sync.Mutex
	total  int64
	causes map[string]int
}

func (f *failures) add(api string, err error) {
	cause := "lost its connection"
	if errors.Is(err, os.ErrDeadlineExceeded) {
		cause = "had no response in time"
	} else if err == errRequestTimedOut {
		cause = "got " + err.Error()
	}
	f.Lock()
	defer f.Unlock()
	if f.causes == nil {
		f.causes = map[string]int{}
	}
	f.total++
	f.causes[api+" "+cause]++
}

func (f *failures) count() int64 {
	f.Lock()
	defer f.Unlock()
	return f.total
}

func (f *failures) String() string {
	f.Lock()
	defer f.Unlock()
	return fmt.Sprint(f.causes)
}

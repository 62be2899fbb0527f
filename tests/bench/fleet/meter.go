package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// A meter measures the CPU time and the largest resident memory of the controllers, on Linux.
type meter struct {
	pids     []int // the controllers, and last this process
	began    time.Time
	cpu      []float64
	machine  float64
	compiler float64
	done     chan struct{}
	peakMB   chan float64
}

func startMeter(q *quorum) *meter {
	m := &meter{compiler: compilerSeconds(q.pids), began: time.Now(), machine: machineSeconds(), done: make(chan struct{}), peakMB: make(chan float64)}
	m.pids = append(append(m.pids, q.pids...), os.Getpid())
	for _, pid := range m.pids {
		m.cpu = append(m.cpu, cpuSeconds(pid))
	}
	go func() {
		for peak := 0.0; ; {
			for _, pid := range q.pids {
				peak = max(peak, number(fmt.Sprintf("/proc/%d/statm", pid), 1)*float64(os.Getpagesize())/(1<<20))
			}
			select {
			case <-m.done:
				m.peakMB <- peak
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	}()
	return m
}

// stop returns the figures. CPU time is given in cores.
func (m *meter) stop(leader int) map[string]float64 {
	seconds := time.Since(m.began).Seconds()
	close(m.done)
	figures := map[string]float64{"seconds": seconds, "memory_mb": <-m.peakMB}
	for i, pid := range m.pids {
		cores := max(cpuSeconds(pid)-m.cpu[i], 0) / seconds
		if i == len(m.pids)-1 {
			figures["load_cpu"] = cores
			continue
		}
		figures["servers_cpu"] += cores
		if i == leader {
			figures["leader_cpu"] = cores
		}
	}
	figures["others_cpu"] = max((machineSeconds()-m.machine)/seconds-figures["servers_cpu"]-figures["load_cpu"], 0)
	if used := figures["servers_cpu"] * seconds; used > 0 {
		figures["compiler_share"] = max(compilerSeconds(m.pids)-m.compiler, 0) / used
	}
	return figures
}

// compilerSeconds is the CPU time of the JVMs' compiler threads. Other programs have no threads with these names.
func compilerSeconds(pids []int) (seconds float64) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, path := range threads {
			if stat, _ := os.ReadFile(path); strings.Contains(string(stat), " CompilerThre") {
				seconds += (number(path, 14) + number(path, 15)) / 100 // user and system; the name is two words
			}
		}
	}
	return seconds
}

// cpuSeconds reads the clock of clock_getcpuclockid(3): the ticks in /proc are too coarse for an idle process.
func cpuSeconds(pid int) float64 {
	var used syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(^pid<<3|2), uintptr(unsafe.Pointer(&used)), 0)
	return float64(used.Nano()) / 1e9
}

func machineSeconds() (seconds float64) {
	for _, column := range []int{1, 2, 3, 6, 7} { // user, nice, system, irq, softirq
		seconds += number("/proc/stat", column) / 100
	}
	return seconds
}

// number is a word of a file; 0 if the file is gone.
func number(path string, place int) float64 {
	text, _ := os.ReadFile(path)
	words := strings.Fields(string(text))
	if place >= len(words) {
		return 0
	}
	value, _ := strconv.ParseFloat(words[place], 64)
	return value
}

// Locks and writes of etcd, with its own client.
//
//	etcd locks SECONDS ADDRESS PORT...
//	etcd writes SECONDS WINDOW ADDRESS PORT...
//
// With "locks", a client of the first server repeatedly takes and releases an uncontended lock. Then a client of each server wants
// the same lock. With "writes", a client of each server keeps WINDOW writes of 100 bytes on their way. The result is one line of JSON.
package main

import (
	"context"
	"encoding/json"
	"log"
	"net"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

const (
	valueBytes = 100
	keyCount   = 1000
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func connect(host string, ports []string) (clients []*clientv3.Client) {
	for _, port := range ports {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{net.JoinHostPort(host, port)}})
		check(err)
		// The first request opens the connection.
		_, err = client.Get(context.Background(), "none")
		check(err)
		clients = append(clients, client)
	}
	return clients
}

func median(times []time.Duration) float64 {
	sort.Slice(times, func(i, j int) bool { return times[i] < times[j] })
	return float64(times[len(times)/2].Nanoseconds())
}

// repeat lets each of some workers repeat a step for a time. It returns the time of each step, and the steps a second of all workers.
func repeat(duration time.Duration, workers int, step func(worker, turn int)) (all []time.Duration, rate float64) {
	times := make([][]time.Duration, workers)
	var running sync.WaitGroup
	start := time.Now()
	for worker := range times {
		running.Add(1)
		go func(worker int) {
			defer running.Done()
			for turn := 0; time.Since(start) < duration; turn++ {
				before := time.Now()
				step(worker, turn)
				times[worker] = append(times[worker], time.Since(before))
			}
		}(worker)
	}
	running.Wait()
	elapsed := time.Since(start)
	for _, own := range times {
		all = append(all, own...)
	}
	return all, float64(len(all)) / elapsed.Seconds()
}

func measureLocks(clients []*clientv3.Client, duration time.Duration) map[string]float64 {
	var locks []*concurrency.Mutex
	for _, client := range clients {
		session, err := concurrency.NewSession(client)
		check(err)
		defer session.Close()
		locks = append(locks, concurrency.NewMutex(session, "/lock"))
	}
	var acquired []time.Duration
	released, _ := repeat(duration, 1, func(_, _ int) {
		start := time.Now()
		check(locks[0].Lock(context.Background()))
		acquired = append(acquired, time.Since(start))
		check(locks[0].Unlock(context.Background()))
	})
	_, handovers := repeat(duration, len(locks), func(worker, _ int) {
		check(locks[worker].Lock(context.Background()))
		check(locks[worker].Unlock(context.Background()))
	})
	return map[string]float64{
		"acquireNanoseconds":        median(acquired),
		"acquireReleaseNanoseconds": median(released),
		"handoversPerSecond":        handovers,
	}
}

func measureWrites(clients []*clientv3.Client, duration time.Duration, window int) map[string]float64 {
	value := strings.Repeat("v", valueBytes)
	times, rate := repeat(duration, window*len(clients), func(worker, turn int) {
		_, err := clients[worker%len(clients)].Put(context.Background(), strconv.Itoa((worker+turn)%keyCount), value)
		check(err)
	})
	return map[string]float64{"writesPerSecond": rate, "p50Nanoseconds": median(times)}
}

func main() {
	const usage = "usage: etcd locks SECONDS ADDRESS PORT..., or etcd writes SECONDS WINDOW ADDRESS PORT..."
	if len(os.Args) < 5 {
		log.Fatal(usage)
	}
	duration, err := time.ParseDuration(os.Args[2] + "s")
	check(err)
	output := json.NewEncoder(os.Stdout)
	switch os.Args[1] {
	case "locks":
		check(output.Encode(measureLocks(connect(os.Args[3], os.Args[4:]), duration)))
	case "writes":
		window, err := strconv.Atoi(os.Args[3])
		check(err)
		check(output.Encode(measureWrites(connect(os.Args[4], os.Args[5:]), duration, window)))
	default:
		log.Fatal(usage)
	}
}

// Increments a counter for ever through the sentinels at the given ports.
package main

import (
	"os"
	"time"

	"gopkg.in/redis.v5"
)

func main() {
	options := redis.FailoverOptions{MasterName: "mymaster", ReadTimeout: time.Second}
	for _, port := range os.Args[1:] {
		options.SentinelAddrs = append(options.SentinelAddrs, "127.0.0.1:"+port)
	}
	client := redis.NewFailoverClient(&options)
	for range time.Tick(20 * time.Millisecond) {
		client.Incr("go")
	}
}

// timeouts KEY HOST:PORT...: does what timeouts.js does, with go-redis.
package main

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"

	"github.com/redis/go-redis/v9"
)

const (
	pause          = 2 * time.Millisecond
	timeout        = 200 * time.Millisecond
	clockMonotonic = 1
)

func monotonicSeconds() float64 {
	var now syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&now)), 0)
	return float64(now.Nano()) / 1e9
}

func main() {
	ctx := context.Background()
	cluster := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: os.Args[2:], DialTimeout: timeout, ReadTimeout: timeout, MaxRedirects: 1})
	for ; ; time.Sleep(pause) {
		if err := cluster.Incr(ctx, os.Args[1]).Err(); err != nil {
			cluster.ReloadState(ctx)
		} else {
			fmt.Printf("%.6f\n", monotonicSeconds())
		}
	}
}

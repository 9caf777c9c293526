// incident OPTIONS HOST PORT KEY: does what gaps.js does, with go-redis. OPTIONS is "default", or
// "advised" for those of app/doc/operate/failover.md.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"
	"unsafe"

	"github.com/redis/go-redis/v9"
)

const clockMonotonic = 1

func printTime() {
	var now syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&now)), 0)
	fmt.Printf("%.6f\n", float64(now.Nano())/1e9)
}

func main() {
	ctx, isAdvised := context.Background(), os.Args[1] == "advised"
	options := redis.ClusterOptions{Addrs: []string{net.JoinHostPort(os.Args[2], os.Args[3])}}
	if isAdvised {
		options.MaxRedirects = 1
	}
	cluster := redis.NewClusterClient(&options)
	for ; ; time.Sleep(2 * time.Millisecond) {
		if cluster.Incr(ctx, os.Args[4]).Err() == nil {
			printTime()
		} else if isAdvised {
			cluster.ReloadState(ctx)
		}
	}
}

// counter HOST:PORT KEY: increments KEY with go-redis for each line of its input, and prints the
// value or the error. It handles errors as app/doc/operate/failover.md advises.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"
)

func main() {
	ctx := context.Background()
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{os.Args[1]}})
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if value, err := cluster.Incr(ctx, os.Args[2]).Result(); err != nil {
			cluster.ReloadState(ctx)
			fmt.Println(err)
		} else {
			fmt.Println(value)
		}
	}
}

// sentinel SETTINGS: a client of go-redis that runs until it is killed. See lab/sentinel_clients.py.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	var settings struct {
		Name, Password, Key, Kind, URL string
		Addresses                      []struct {
			Host string
			Port int
		}
		Cluster bool
		Connect time.Duration `json:"connect_ms"`
		Reply   time.Duration `json:"reply_ms"`
		Pause   time.Duration `json:"pause_ms"`
	}
	if err := json.Unmarshal([]byte(os.Args[1]), &settings); err != nil {
		panic(err)
	}
	options := redis.UniversalOptions{
		MasterName:  settings.Name,
		Password:    settings.Password,
		DialTimeout: settings.Connect * time.Millisecond,
		ReadTimeout: settings.Reply * time.Millisecond,
	}
	for _, address := range settings.Addresses {
		options.Addrs = append(options.Addrs, fmt.Sprintf("%s:%d", address.Host, address.Port))
	}
	var client redis.UniversalClient
	if settings.Cluster {
		client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: options.Addrs})
	} else if settings.URL == "" {
		client = redis.NewUniversalClient(&options)
	} else if parsed, err := redis.ParseURL(settings.URL); err == nil {
		client = redis.NewClient(parsed)
	} else {
		panic(err)
	}

	ctx := context.Background()
	report := func(value any) { fmt.Printf("%.6f %v\n", float64(time.Now().UnixMicro())/1e6, value) }
	call := func() error {
		switch settings.Kind {
		case "subscribed":
			subscribe := client.Subscribe
			if settings.Cluster {
				subscribe = client.SSubscribe
			}
			for message := range subscribe(ctx, settings.Key).Channel() {
				report(message.Payload)
			}
			return nil
		case "blocked":
			reply, err := client.BLPop(ctx, 0, settings.Key).Result()
			if err == nil {
				report(reply[1])
			}
			return err
		default:
			value, err := client.Incr(ctx, settings.Key).Result()
			if err == nil {
				report(value)
			}
			return err
		}
	}

	fmt.Println("version", redis.Version())
	for input := bufio.NewScanner(os.Stdin); settings.Kind != "idle" || input.Scan(); {
		for call() != nil {
			time.Sleep(settings.Pause * time.Millisecond)
		}
		time.Sleep(settings.Pause * time.Millisecond)
	}
}

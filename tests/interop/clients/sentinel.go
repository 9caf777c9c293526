// sentinel SETTINGS: increments a key with go-redis until it is killed. See lab/sentinel_clients.py.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	var settings struct {
		Name, Password, Key string
		Addresses           []struct {
			Host string
			Port int
		}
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
	client := redis.NewUniversalClient(&options)
	for {
		if value, err := client.Incr(context.Background(), settings.Key).Result(); err == nil {
			fmt.Printf("%.6f %d\n", float64(time.Now().UnixMicro())/1e6, value)
		}
		time.Sleep(settings.Pause * time.Millisecond)
	}
}

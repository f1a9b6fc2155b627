// The common part of the Go readers. Build this file together with the file of one client, which defines `read`.
// support/clients/compacted_topics.py defines the arguments and the output of a reader.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

const timeout = 30 * time.Second

// Prints a record, and returns true if it is the last one.
func show(start, offset int64, key, value []byte) bool {
	if value == nil {
		value = []byte("null")
	}
	fmt.Println(start, offset, string(key), string(value))
	return string(key) == "end"
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	for _, argument := range os.Args[4:] {
		start, err := strconv.ParseInt(argument, 10, 64)
		must(err)
		read(strings.Split(os.Args[1], ","), os.Args[2], os.Args[3] == "read_committed", start)
	}
}

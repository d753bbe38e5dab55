// Command registry serves an in-memory container registry without authentication, for the test cluster.
package main

import (
	"flag"
	"log"
	"net/http"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
)

func main() {
	address := flag.String("listen", "localhost:5050", "address to listen on")
	flag.Parse()
	server := &http.Server{Addr: *address, Handler: registry.New(), ReadHeaderTimeout: time.Minute}
	log.Fatal(server.ListenAndServe())
}

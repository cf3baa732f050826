// Copy this folder, and run:
//
//	go mod init example.com/shop && go mod tidy
//	go run . invoices
package main

import (
	"log"
	"net"
	"net/http"
	"os"
)

func main() {
	programs := map[string]func(){"invoices": invoices, "totals": totals, "receive": serve}
	if len(os.Args) != 2 || programs[os.Args[1]] == nil {
		log.Fatal("choose a program: invoices, totals or receive")
	}
	programs[os.Args[1]]()
}

// serve receives webhooks on PORT, or else on a free port.
func serve() {
	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("listening on http://%s", listener.Addr())
	log.Fatal(http.Serve(listener, http.HandlerFunc(receive)))
}

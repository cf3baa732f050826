package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"
)

type Order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

var client = http.Client{Timeout: time.Minute}

func call(method, path string, body, result any) error {
	var sent bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&sent).Encode(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, os.Getenv("MILLRACE_URL")+path, &sent)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+os.Getenv("MILLRACE_KEY"))
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		problem, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%d %s", response.StatusCode, problem)
	}
	return json.NewDecoder(response.Body).Decode(&result)
}

func sendInvoice(order Order) error {
	run := map[string]any{"data": order, "dedupeKey": "invoice-" + order.ID}
	return call("POST", "/v1/jobs/invoice/runs", run, nil)
}

func forever(round func() error) {
	for {
		if err := round(); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
}

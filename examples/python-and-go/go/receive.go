package main

import (
	"fmt"
	"io"
	"net/http"
	"os"

	"example.com/shop/webhooks"
)

func receive(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 2<<20))
	if err != nil || !webhooks.Verify(os.Getenv("WEBHOOK_SECRET"), r.Header, body) {
		http.Error(w, "invalid signature", http.StatusUnauthorized)
		return
	}
	fmt.Println(r.Header.Get("webhook-id"), string(body))
	w.WriteHeader(http.StatusNoContent)
}

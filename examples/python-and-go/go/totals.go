package main

import (
	"database/sql"
	"encoding/json"
	"net/url"
	"os"
	"time"

	"github.com/lib/pq"
)

func applyBatch(db *sql.DB) (int, error) {
	tx, err := db.Begin()
	if err != nil {
		return 0, err
	}
	defer tx.Rollback()
	var rows pq.StringArray
	err = tx.QueryRow(`select array(select data::text from millrace.consume_events(
		'orders', 'totals', 100, array['order.placed']))`).Scan(&rows)
	if err != nil {
		return 0, err
	}
	for _, data := range rows {
		var order Order
		if err := json.Unmarshal([]byte(data), &order); err != nil {
			return 0, err
		}
		_, err := tx.Exec(`insert into totals values ($1, $2)
			on conflict (customer) do update set cents = totals.cents + excluded.cents`, order.Customer, order.Cents)
		if err != nil {
			return 0, err
		}
	}
	return len(rows), tx.Commit()
}

func connect() (*sql.DB, error) {
	address, err := url.Parse(os.Getenv("DATABASE_URL"))
	if err != nil {
		return nil, err
	}
	// lib/pq demands TLS, which `millrace dev` doesn't have
	if address.Hostname() == "127.0.0.1" && address.RawQuery == "" {
		address.RawQuery = "sslmode=disable"
	}
	return sql.Open("postgres", address.String())
}

func totals() {
	forever(func() error {
		db, err := connect()
		if err != nil {
			return err
		}
		defer db.Close() // reconnects: a failover can leave a session read-only
		for {
			if count, err := applyBatch(db); err != nil {
				return err
			} else if count == 0 {
				time.Sleep(time.Second)
			}
		}
	})
}

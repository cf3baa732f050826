package main

func invoices() {
	const consumer = "/v1/streams/orders/consumers/invoices"
	forever(func() error {
		var page struct {
			Events      []struct{ Data Order }
			After, Next int64
		}
		err := call("GET", consumer+"/events?type=order.placed&wait=25", nil, &page)
		if err != nil || page.Next == page.After {
			return err
		}
		for _, event := range page.Events {
			if err := sendInvoice(event.Data); err != nil {
				return err
			}
		}
		return call("PUT", consumer, map[string]int64{"offset": page.Next, "from": page.After}, nil)
	})
}

// SPDX-License-Identifier: Apache-2.0

package orders

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Request is a request to the bank or the carrier.
type Request struct {
	Action   string // charge, refund, ship or recall
	Order    string
	Cents    int64
	Reverses string // the key of the charge or shipment, in a refund or recall
}

// Partner is the bank and the carrier. It applies a request once per key, and returns a reference. Reversing a key
// that it has not seen succeeds, and makes it refuse that key from then on.
type Partner func(ctx context.Context, key string, r Request) (string, error)

// newPartner posts requests to the URL in ORDERS_PARTNER. Without one, it only logs them.
func newPartner(_ context.Context, s *service.Service) (Partner, error) {
	url := os.Getenv("ORDERS_PARTNER")
	return func(ctx context.Context, key string, r Request) (string, error) {
		if url != "" {
			return post(ctx, url, key, r)
		}
		s.Node.Logger().Info("partner called", "action", r.Action, "order", r.Order, "key", key)
		return r.Action + "-" + r.Order, nil
	}, nil
}

func post(ctx context.Context, url, key string, r Request) (string, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return "", err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Idempotency-Key", key)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		reference, err := io.ReadAll(io.LimitReader(response.Body, 1024))
		return string(reference), err
	case http.StatusPaymentRequired:
		return "", place.Permanent(ErrDeclined) // any other error is retried
	}
	return "", fmt.Errorf("%s: the partner responded with %s", r.Action, response.Status)
}

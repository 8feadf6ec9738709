// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/banyan-go/banyan/service"
)

var ErrNoSuchItem = service.Error("example_no_such_item", http.StatusNotFound, "the item does not exist")

// Handle writes a result as JSON, and a declared error with its status.
func ExampleHandle() {
	prices := map[string]int{"tea": 250}
	mux := http.NewServeMux()
	mux.Handle("GET /prices/{item}", service.Handle(func(r *http.Request) (int, error) {
		price, ok := prices[r.PathValue("item")]
		if !ok {
			return 0, ErrNoSuchItem
		}
		return price, nil
	}))

	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest("GET", "/prices/tea", nil))
	fmt.Print(w.Code, " ", w.Body)

	w = httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest("GET", "/prices/milk", nil))
	fmt.Println(w.Code, w.Header().Get("Content-Type"))
	// Output:
	// 200 250
	// 404 application/json
}

// A handler decodes the request body itself. The decoder's error is sent with status 422.
func ExampleHandle_body() {
	total := service.Handle(func(r *http.Request) (int, error) {
		var order struct{ Count, Cents int }
		if err := json.NewDecoder(r.Body).Decode(&order); err != nil {
			return 0, err
		}
		return order.Count * order.Cents, nil
	})

	w := httptest.NewRecorder()
	total(w, httptest.NewRequest("POST", "/total", strings.NewReader(`{"count": 2, "cents": 250}`)))
	fmt.Print(w.Code, " ", w.Body)

	w = httptest.NewRecorder()
	total(w, httptest.NewRequest("POST", "/total", strings.NewReader(`{"count": "two"}`)))
	fmt.Println(w.Code)
	// Output:
	// 200 500
	// 422
}

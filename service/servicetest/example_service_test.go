// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// Weather is a dependency of the service.
type Weather interface {
	Forecast(ctx context.Context, city string) (string, error)
}

// newWeather would connect to another system in production.
func newWeather(context.Context, *service.Service) (Weather, error) {
	return nil, errors.New("no API key")
}

func forecastRoutes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /forecasts/{city}", service.Handle(func(r *http.Request) (string, error) {
		return service.Use[Weather](r.Context()).Forecast(r.Context(), r.PathValue("city"))
	}))
	return mux
}

// forecastParts returns the arguments that the program passes to service.Main.
func forecastParts() []any {
	return []any{service.Provide(newWeather), service.HTTP(forecastRoutes)}
}

type fakeWeather struct{}

func (fakeWeather) Forecast(_ context.Context, city string) (string, error) {
	return "sunny in " + city, nil
}

func newFakeWeather(context.Context, *service.Service) (Weather, error) { return fakeWeather{}, nil }

// testForecast sends a request to the service, with a fake in place of its dependency.
func testForecast(t *testing.T) {
	parts := append(forecastParts(), service.Provide(newFakeWeather)) // the later Provide wins

	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		w := c.Serve(0, httptest.NewRequest("GET", "/forecasts/Oslo", nil))
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "sunny in Oslo") {
			t.Errorf("got %d %s, want the fake forecast", w.Code, w.Body)
		}
	}, parts...)
}

func ExampleRunService() {
	// An example has no *testing.T. In your package, name the function TestForecast, and go test runs it.
	_ = testForecast
}

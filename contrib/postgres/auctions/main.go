// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const schema = `create table if not exists auctions (
	item text primary key, ends timestamptz not null, closed bool not null default false,
	price int not null default 0, bidder text not null default '', bids int not null default 0)`

// State is how an auction stands.
type State struct {
	Item   string    `json:"item"`
	Ends   time.Time `json:"ends"`
	Closed bool      `json:"closed"`
	Price  int       `json:"price"`
	Bidder string    `json:"bidder"`
	Bids   int       `json:"bids"`
}

// Refusal is what an auction may answer.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// The refusals without a number.
const (
	ErrUnknown Refusal = "nobody sells this"
	ErrClosed  Refusal = "the auction is closed"
	ErrOpen    Refusal = "the auction is open already"
)

type server struct {
	db   *pgxpool.Pool
	stop context.Context // ends when the program is told to

	mu       sync.Mutex
	watchers map[string]map[chan struct{}]bool // by item
}

const columns = "item, ends, closed, price, bidder, bids"

// change runs a statement that changes an auction, and tells all copies of this program.
func (s *server) change(ctx context.Context, sql string, args ...any) (State, error) {
	rows, err := s.db.Query(ctx, "with changed as ("+sql+" returning "+columns+
		"), told as (select pg_notify('auctions', item) from changed) select changed.* from changed, told", args...)
	if err != nil {
		return State{}, err
	}
	return pgx.CollectExactlyOneRow(rows, pgx.RowToStructByPos[State])
}

func (s *server) look(ctx context.Context, item string) (State, error) {
	rows, err := s.db.Query(ctx, "select "+columns+" from auctions where item = $1", item)
	if err != nil {
		return State{}, err
	}
	state, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByPos[State])
	if errors.Is(err, pgx.ErrNoRows) {
		err = ErrUnknown
	}
	return state, err
}

func (s *server) open(ctx context.Context, item string, seconds int) (State, error) {
	state, err := s.change(ctx, "insert into auctions (item, ends) values ($1, now() + $2 * interval '1 second') on conflict do nothing", item, seconds)
	if errors.Is(err, pgx.ErrNoRows) {
		err = ErrOpen
	}
	return state, err
}

// bid is one statement, so that two bids at one moment cannot both win. If it changes nothing, a second look tells why.
func (s *server) bid(ctx context.Context, item, bidder string, amount int) (State, error) {
	state, err := s.change(ctx, `update auctions set price = $3, bidder = $2, bids = bids + 1
		where item = $1 and price < $3 and ends > now()`, item, bidder, amount)
	if !errors.Is(err, pgx.ErrNoRows) {
		return state, err
	}
	state, err = s.look(ctx, item)
	if err != nil {
		return state, err
	}
	if !time.Now().Before(state.Ends) {
		return state, ErrClosed
	}
	return state, Refusal(fmt.Sprintf("bid more than %d", state.Price))
}

// closeAll closes what is due. Every copy does it; each auction is closed once.
func (s *server) closeAll() {
	for t := time.NewTicker(time.Second); ; {
		select {
		case <-s.stop.Done():
			return
		case <-t.C:
		}
		for {
			_, err := s.change(s.stop, `update auctions set closed = true where item =
				(select item from auctions where not closed and ends <= now() limit 1 for update skip locked)`)
			if err != nil {
				if !errors.Is(err, pgx.ErrNoRows) {
					log.Print("close: ", err)
				}
				break
			}
		}
	}
}

// listen passes on what any copy has changed. What came while the connection was lost is gone, so all look again.
func (s *server) listen() {
	for s.stop.Err() == nil {
		err := func() error {
			c, err := pgx.ConnectConfig(s.stop, s.db.Config().ConnConfig)
			if err != nil {
				return err
			}
			defer c.Close(context.Background())
			if _, err := c.Exec(s.stop, "listen auctions"); err != nil {
				return err
			}
			s.wake("")
			for {
				n, err := c.WaitForNotification(s.stop)
				if err != nil {
					return err
				}
				s.wake(n.Payload)
			}
		}()
		if s.stop.Err() == nil {
			log.Print("listen: ", err)
			time.Sleep(time.Second)
		}
	}
}

// wake has those look again who watch an item; "": all.
func (s *server) wake(item string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, list := range s.watchers {
		for c := range list {
			if item == "" || item == name {
				select {
				case c <- struct{}{}:
				default: // it is going to look anyway
				}
			}
		}
	}
}

func (s *server) watch(w http.ResponseWriter, r *http.Request) {
	item, changed := r.PathValue("item"), make(chan struct{}, 1)
	changed <- struct{}{}
	s.mu.Lock()
	if s.watchers[item] == nil {
		s.watchers[item] = map[chan struct{}]bool{}
	}
	s.watchers[item][changed] = true
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watchers[item], changed)
		if len(s.watchers[item]) == 0 {
			delete(s.watchers, item)
		}
	}()
	w.Header().Set("Content-Type", "text/event-stream")
	out := http.NewResponseController(w)
	for out.Flush() == nil {
		select {
		case <-changed:
			if state, err := s.look(r.Context(), item); err == nil {
				data, _ := json.Marshal(state) // it always can be written
				_ = out.SetWriteDeadline(time.Now().Add(10 * time.Second))
				fmt.Fprintf(w, "data: %s\n\n", data)
			}
		case <-time.After(15 * time.Second):
			_ = out.SetWriteDeadline(time.Now().Add(10 * time.Second))
			fmt.Fprint(w, ":\n\n")
		case <-r.Context().Done():
			return
		case <-s.stop.Done():
			return
		}
	}
}

func answer(w http.ResponseWriter, state State, err error) {
	w.Header().Set("Content-Type", "application/json")
	if err == nil {
		_ = json.NewEncoder(w).Encode(state) // who asked may have gone
		return
	}
	status := http.StatusServiceUnavailable // the database was not reached, or lost: it may be done all the same
	if refused := Refusal(""); errors.As(err, &refused) {
		status = http.StatusUnprocessableEntity
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": err.Error()}) // likewise
}

func number(w http.ResponseWriter, r *http.Request, name string) (int, bool) {
	n, err := strconv.Atoi(r.FormValue(name))
	if err != nil || n < 1 || n > 1e9 {
		http.Error(w, name+": use a number from 1 to 1000000000", http.StatusBadRequest)
		return 0, false
	}
	return n, true
}

func (s *server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /auction/{item}/open", func(w http.ResponseWriter, r *http.Request) {
		if seconds, ok := number(w, r, "seconds"); ok {
			state, err := s.open(r.Context(), r.PathValue("item"), seconds)
			answer(w, state, err)
		}
	})
	mux.HandleFunc("POST /auction/{item}/bid", func(w http.ResponseWriter, r *http.Request) {
		if amount, ok := number(w, r, "amount"); ok {
			state, err := s.bid(r.Context(), r.PathValue("item"), r.FormValue("bidder"), amount)
			answer(w, state, err)
		}
	})
	mux.HandleFunc("GET /auction/{item}", func(w http.ResponseWriter, r *http.Request) {
		state, err := s.look(r.Context(), r.PathValue("item"))
		answer(w, state, err)
	})
	mux.HandleFunc("GET /auction/{item}/events", s.watch)
	mux.HandleFunc("GET /health/live", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /health/ready", func(w http.ResponseWriter, r *http.Request) {
		if err := s.db.Ping(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return mux
}

func newServer(stop context.Context, url string) (*server, error) {
	db, err := pgxpool.New(stop, url)
	if err != nil {
		return nil, err
	}
	if _, err := db.Exec(stop, schema); err != nil {
		db.Close()
		return nil, err
	}
	s := &server{db: db, stop: stop, watchers: map[string]map[chan struct{}]bool{}}
	go s.closeAll()
	go s.listen()
	return s, nil
}

func main() {
	url := flag.String("db", "", "PostgreSQL's URL")
	addr := flag.String("http", "127.0.0.1:8080", "the address to answer at")
	flag.Parse()
	stop, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	s, err := newServer(stop, *url)
	if err != nil {
		log.Fatal(err)
	}
	defer s.db.Close()
	server := &http.Server{Addr: *addr, Handler: s.routes(), ReadHeaderTimeout: 10 * time.Second}
	ended := make(chan error, 1)
	go func() {
		<-stop.Done()
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		ended <- server.Shutdown(ctx)
	}()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
	if err := <-ended; err != nil {
		log.Fatal(err)
	}
}

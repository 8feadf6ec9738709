// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
)

// Socket is the state of the process of one connection.
type Socket struct{ conn net.Conn }

var sockets = registry.New[*Socket]("socket")

// Command writes a line to a device.
type Command struct{ Line string }

func (m Command) Cast(s *Socket, _ *banyan.Self) error {
	// Without a deadline, a device that does not read would block its process.
	if err := s.conn.SetWriteDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return err
	}
	_, err := fmt.Fprintln(s.conn, m.Line)
	return err // an error stops the process, which closes the connection
}

func init() { banyan.RegisterCast[Command]("%socket_command") } // lets other nodes send it

// handleDevice serves one connection. A device sends its ID, and then a heartbeat line every few seconds.
func handleDevice(ctx context.Context, conn net.Conn) {
	lines := bufio.NewScanner(conn)
	scan := func() bool { // without a deadline, a device that has vanished would stay online
		return conn.SetReadDeadline(time.Now().Add(time.Minute)) == nil && lines.Scan()
	}
	if !scan() {
		return
	}
	id := lines.Text() // a real service must authenticate it

	err := sockets.Serve(ctx, id, conn, &Socket{conn}, func(ctx context.Context, socket banyan.Ref[*Socket]) error {
		if err := banyan.Cast(ctx, socket, Command{"welcome"}); err != nil {
			return err
		}
		for scan() {
			log.Printf("heartbeat from %q", id)
		}
		return lines.Err()
	})
	log.Printf("%q disconnected: %v", id, err)
}

// A device connects, and gets a command that is sent to its ID. The example runs one node, and a pipe replaces the
// network. A real program accepts TCP connections on every node:
//
//	service.Main("devices", sockets, service.TCP(handleDevice))
func Example() {
	dir, err := os.MkdirTemp("", "devices")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	alone := banyan.WithTransport(dist.New(dist.Config{Cookie: rand.Text(), NoListen: true}))
	node, err := service.Open(context.Background(), "devices", []string{"-data", dir}, sockets, service.With(alone))
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := node.Context(context.Background())

	// The device connects.
	device, conn := net.Pipe()
	defer device.Close()
	go handleDevice(ctx, conn)
	fmt.Fprintln(device, "lamp-1")
	received := bufio.NewScanner(device)
	received.Scan()
	fmt.Println("lamp-1 received:", received.Text())

	// Any node can now reach it by its ID.
	if err := banyan.Cast(ctx, sockets.Of("lamp-1"), Command{"switch on"}); err != nil {
		log.Fatal(err)
	}
	received.Scan()
	fmt.Println("lamp-1 received:", received.Text())

	err = banyan.Cast(ctx, sockets.Of("lamp-2"), Command{"switch on"})
	fmt.Println("lamp-2 is offline:", errors.Is(err, registry.ErrOffline))
	// Output:
	// lamp-1 received: welcome
	// lamp-1 received: switch on
	// lamp-2 is offline: true
}

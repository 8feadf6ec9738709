// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/errno"
)

// OfIO classifies the errors of networks, files, other programs and database drivers by their types. For any other
// error, also that of a parser, it returns Refusal.
func OfIO(err error) Class {
	switch {
	case anyCause(err, isMisconfigured): // these come wrapped in transient ones
		return Internal
	case MarkUnavailable.On(err), anyCause(err, isTransient):
		return Unavailable
	case MarkInternal.On(err), anyCause(err, isLasting):
		return Internal
	}
	return Refusal
}

// outages are the errors of a handler's own calls that show a dependency to be down.
var outages = []error{
	context.DeadlineExceeded, banyan.ErrTimeout, banyan.ErrNoConnection, banyan.ErrNoProcess, banyan.ErrDied,
}

// OfLocal classifies an error without package place, and without regard to the verdicts of other nodes in it.
func OfLocal(err error) Class {
	isOutage := func(cause error) bool {
		return slices.ContainsFunc(outages, func(outage error) bool { return errors.Is(cause, outage) })
	}
	if MarkTemporary.On(err) || anyCause(err, isOutage) {
		return Unavailable
	}
	return OfIO(err)
}

// IsIO reports whether OfIO recognizes err itself, regardless of what it wraps.
func IsIO(err error) bool {
	return isMisconfigured(err) || isTransient(err) || isLasting(err) || MarkUnavailable.Made(err) || MarkInternal.Made(err)
}

func isMisconfigured(err error) bool { return fromPackage(err, "crypto/tls", "crypto/x509") }

// fromPackage reports whether the type of err is declared in a package whose path has one of the prefixes.
func fromPackage(err error, prefixes ...string) bool {
	t := reflect.TypeOf(err)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(t.PkgPath(), prefix) })
}

// sqlError is what the errors of PostgreSQL's drivers implement.
type sqlError interface{ SQLState() string }

func isTransient(err error) bool {
	switch e := err.(type) {
	case *net.OpError:
		return e.Op != "listen"
	case *net.DNSError:
		return true
	case *url.Error:
		return e.Op != "parse"
	case syscall.Errno:
		return e.Timeout() || errno.Is(e, syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED,
			syscall.EPIPE, syscall.EINTR, syscall.ETIMEDOUT)
	case sqlError:
		return slices.ContainsFunc([]string{"08", "40", "53", "55P", "57"}, func(class string) bool {
			return strings.HasPrefix(e.SQLState(), class)
		})
	}
	return err == io.EOF || err == io.ErrUnexpectedEOF || err == io.ErrClosedPipe || err == net.ErrClosed ||
		err == os.ErrDeadlineExceeded || err == driver.ErrBadConn || err == sql.ErrConnDone
}

// ioPackages begin the paths of the packages whose error types are never meant for clients. Their names stand in for
// imports, which would link them into every program.
var ioPackages = []string{"database/sql", "os/exec", "net/textproto",
	"github.com/jackc/", "github.com/lib/pq", "github.com/go-sql-driver/", "github.com/mattn/go-sqlite3",
	"modernc.org/sqlite", "github.com/microsoft/go-mssqldb", "github.com/redis/", "go.mongodb.org/",
	"google.golang.org/grpc/"}

func isLasting(err error) bool {
	switch err.(type) {
	case *fs.PathError, *os.LinkError, *os.SyscallError, syscall.Errno, *net.OpError, sqlError:
		return true
	}
	return err == fs.ErrClosed || err == io.ErrShortWrite || err == io.ErrNoProgress || err == sql.ErrNoRows ||
		err == sql.ErrTxDone || fromPackage(err, ioPackages...)
}

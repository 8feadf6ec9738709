// SPDX-License-Identifier: Apache-2.0

package main

import "strconv"

// An operation is the method and the path prefix of a request. The key follows it.
type operation string

const (
	opIncrement operation = "POST /counters/"
	opRead      operation = "GET /counters/"
	// opOnce is an increment with a new idempotency key.
	opOnce operation = "POST /once/"
	// opTransfer increments the key and one of the receivers, both or neither.
	opTransfer operation = "POST /transfers/"
	// opSettle returns when the server has no transfer that is only half applied.
	opSettle operation = "GET /settle/"
)

const receivers = 1000

func receiverKey(i int) string { return "receiver-" + strconv.Itoa(i) }

// A workload is one row of the table.
type workload struct {
	name    string
	op      operation
	keys    int // number of existing keys to choose from uniformly; 0 means a new key for every request
	clients int
}

// workloads run in this order. The rows that use a new key for every request come last, because they leave many
// entities behind.
var workloads = []workload{
	{"increment-1", opIncrement, 1000, 1},
	{"increment-16", opIncrement, 1000, 16},
	{"increment-64", opIncrement, 1000, 64},
	{"increment-256", opIncrement, 1000, 256},
	{"hot-key", opIncrement, 1, 64},
	{"read-existing", opRead, 1000, 64},
	{"once-64", opOnce, 1000, 64},
	{"transfer-64", opTransfer, 1000, 64},
	{"first-write", opIncrement, 0, 64},
	{"read-absent", opRead, 0, 64},
}

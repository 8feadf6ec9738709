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
	// opPairTransfer increments the key and its partner, both or neither.
	opPairTransfer operation = "POST /pair-transfers/"
	// opRouted calls a worker through a router, and returns the checksum of the key.
	opRouted operation = "GET /routed/"
	// opMixed is an increment whose handler also computes and waits for a query.
	opMixed operation = "POST /mixed/"
	// opSettle returns when the server has no transfer that is only half applied.
	opSettle operation = "GET /settle/"
	// opJob and opJobs increment the key and add 1 or jobsPerBatch no-op jobs, all or nothing.
	opJob  operation = "POST /job/"
	opJobs operation = "POST /job-batch/"
	// opJobCall is opJob with a job that increments the partner of the key.
	opJobCall operation = "POST /job-call/"
	// opWorkflow starts a workflow with the key as its id, and waits for its result. opWorkflowResult reads that again.
	opWorkflow       operation = "POST /workflows/"
	opWorkflowResult operation = "GET /workflows/"
)

const (
	receivers    = 1000
	jobsPerBatch = 100
)

// jobs returns the number of jobs that a request adds.
func (op operation) jobs() int {
	switch op {
	case opJob, opJobCall:
		return 1
	case opJobs:
		return jobsPerBatch
	}
	return 0
}

// hasBacklog reports whether some of a request's work may be done after its reply.
func (op operation) hasBacklog() bool {
	return op == opTransfer || op == opPairTransfer || op.jobs() > 0
}

// partnerKey is the receiver of a key's pair transfers. Unlike the fixed receivers, partners grow with the keys.
func partnerKey(key string) string { return key + "-partner" }

func receiverKey(i int) string { return "receiver-" + strconv.Itoa(i) }

// A workload is one row of the table.
type workload struct {
	name    string
	op      operation
	keys    int // number of existing keys to choose from uniformly; 0 means a new key for every request
	clients int
	filled  bool // each key has been incremented once already
	// perSecond limits the requests of all clients together, at even intervals. 0 is no limit.
	perSecond int
	snapshot  bool // PostgreSQL has a snapshot open throughout; the row needs -on-postgres
}

// workloads run in this order. The rows that use a new key for every request come last, because they leave many
// entities behind.
var workloads = []workload{
	{name: "steady-300", op: opIncrement, keys: 1000, clients: 15, perSecond: 300},
	{name: "increment-1", op: opIncrement, keys: 1000, clients: 1},
	{name: "increment-16", op: opIncrement, keys: 1000, clients: 16},
	{name: "increment-64", op: opIncrement, keys: 1000, clients: 64},
	{name: "increment-256", op: opIncrement, keys: 1000, clients: 256},
	{name: "snapshot-1", op: opIncrement, keys: 1000, clients: 1, snapshot: true},
	{name: "snapshot-64", op: opIncrement, keys: 1000, clients: 64, snapshot: true},
	{name: "hot-key", op: opIncrement, keys: 1, clients: 64},
	{name: "read-existing", op: opRead, keys: 1000, clients: 64},
	{name: "once-64", op: opOnce, keys: 1000, clients: 64},
	{name: "transfer-64", op: opTransfer, keys: 1000, clients: 64},
	{name: "jobs-1", op: opJob, keys: 1000, clients: 64},
	{name: "jobs-100", op: opJobs, keys: 1000, clients: 64},
	{name: "job-call", op: opJobCall, keys: 1000, clients: 64},
	{name: "first-write", op: opIncrement, keys: 0, clients: 64},
	{name: "read-absent", op: opRead, keys: 0, clients: 64},
	{name: "workflow-1", op: opWorkflow, keys: 0, clients: 1},
	{name: "workflow-64", op: opWorkflow, keys: 0, clients: 64},
}

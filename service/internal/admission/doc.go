// SPDX-License-Identifier: Apache-2.0

// Package admission keeps a node responsive when it gets more requests than it can serve.
//
// A node that is short of CPU answers its lease's heartbeats late, because they wait behind the requests. So the
// requests in progress are always limited, and the limit follows the delay that package pressure measures.
//
// The other requests wait in a queue, in order of arrival. They use no CPU there, so a fixed number of clients only
// sees longer response times. If requests keep arriving faster than they finish, the queue fills, and a request that
// would wait for half of the queue timeout is refused on arrival. The other half absorbs stalls.
//
// A refusal needs CPU time as well: see refusal_pace.go. Package httpserve limits the number of connections.
package admission

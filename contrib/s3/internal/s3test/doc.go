// SPDX-License-Identifier: Apache-2.0

// Package s3test gives a test an empty bucket behind a proxy that injects faults.
//
// The server is gofakes3. To use a real one, start it on a loopback address with "banyan-test" as both its access key
// and its secret key, and run "go test ./... -s3 http://127.0.0.1:9000". The buckets are not deleted.
package s3test

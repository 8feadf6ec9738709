// SPDX-License-Identifier: Apache-2.0

// Package failure says what an error means. Receipts, retries, HTTP statuses and the Erlang gateway all act on the
// same [Verdict].
//
// The node on which an error arises judges it by its type. The verdict then travels with the error: see package
// errclass. The text of an error decides nothing.
package failure

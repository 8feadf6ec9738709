// SPDX-License-Identifier: Apache-2.0

// Package errclass lets the class of an error travel with it, in replies and in storage. A class is an encoded
// failure.Verdict, which the runtime and the distribution pass on unread.
package errclass

// SPDX-License-Identifier: Apache-2.0

// Package errclass lets the class of an error travel with it, in replies and in storage. A class is an encoded
// failure.Verdict, followed by the sentinels in the error's chain. The runtime and the distribution pass it on unread.
package errclass

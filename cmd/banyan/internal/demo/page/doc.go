// SPDX-License-Identifier: Apache-2.0

// Package page serves the demo's status page, alongside the pages of package observer.
//
//	s, err := page.Start("127.0.0.1:0", look, page.Actions{Kill: kill, Add: add}, page.Cluster{Cookie: cookie})
//	fmt.Println(s.URL() + "job")
//	defer s.Close()
//
// # Concurrency
//
// look and the actions are called concurrently from request goroutines. Close cancels all requests and waits for them.
//
// # Security
//
// The pages are for local users: see package observer. Other programs, such as "banyan demo add", need the token.
package page

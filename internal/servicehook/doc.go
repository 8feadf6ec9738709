// SPDX-License-Identifier: Apache-2.0

// Package servicehook lets package servicetest start and stop the parts of a service with the code that service.Run
// uses. It cannot import service, so the types of a service appear as type parameters: S is *service.Service, P is
// place.Placed and O is banyan.Option.
package servicehook

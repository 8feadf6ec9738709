// SPDX-License-Identifier: Apache-2.0

// Package routehint lets package service find out which node holds the entity that an HTTP request has used.
//
// Package service puts a [Recorder] into the context of the request, and package place records the first entity that is
// called with that context. The recorder does not travel with messages, so an entity's own calls never see it.
package routehint

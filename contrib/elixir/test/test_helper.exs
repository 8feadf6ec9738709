# SPDX-License-Identifier: Apache-2.0
# These tests need the service that "go test ./internal/test/elixirtest" starts. It runs them.
System.fetch_env!("BANYAN_TEST_NODES")
ExUnit.start(timeout: 180_000)

# SPDX-License-Identifier: Apache-2.0
# Tests with the tag :service need the Go nodes that "go test ./internal/test/elixirtest" starts. It runs all tests.
exclude = if System.get_env("BANYAN_TEST_NODES"), do: [], else: [:service]
ExUnit.start(timeout: 180_000, assert_receive_timeout: 20_000, exclude: exclude)

defmodule Cluster do
  def nodes, do: "BANYAN_TEST_NODES" |> System.fetch_env!() |> String.split(",") |> Enum.map(&String.to_atom/1)

  # Has the Go test stop, start, pause or continue a node, and waits until it has.
  def command(verb, node) do
    done = Path.join(System.fetch_env!("BANYAN_TEST_DIR"), "done#{System.unique_integer([:positive])}")
    IO.puts("\ncommand: #{verb} #{node} #{done}")
    eventually(fn -> File.exists?(done) end)
  end

  def eventually(check, tries \\ 3000) do
    cond do
      check.() -> :ok
      tries == 0 -> raise "the condition was never met"
      true -> with :ok <- Process.sleep(20), do: eventually(check, tries - 1)
    end
  end
end

# What the client uses of the library of this name.
defmodule :telemetry do
  def execute(event, _measurements, metadata) do
    if listener = :persistent_term.get(:telemetry_listener, nil), do: send(listener, {:telemetry, event, metadata})
  end

  def span(prefix, metadata, fun) do
    execute(prefix ++ [:start], %{}, metadata)
    {result, metadata} = fun.()
    execute(prefix ++ [:stop], %{}, metadata)
    result
  end
end

# SPDX-License-Identifier: Apache-2.0
defmodule Banyan do
  @moduledoc """
  Builds messages, and calls entities without a supervised client.

  Applications should use `Banyan.Client`, which also reaches jobs, workflows and live updates. `call/4` and `cast/4`
  suit scripts:

      shop = [:"shop@10.0.0.1", :"shop@10.0.0.2", :"shop@10.0.0.3"]
      add = Banyan.message(:add_item, item: "tea", count: 2)
      {:ok, %{items: items}} = Banyan.call(shop, {"cart", "ann"}, add, once: order_id)

  They use only the given nodes, and their errors are tuples. The first of them starts a process that keeps the
  connections.
  """

  @typedoc "An entity as `{kind, key}`, or the name of a singleton. An integer key stands for its decimal digits."
  @type target :: {String.t(), String.t() | integer} | String.t()

  @typedoc "An error that is not the handler's. `Banyan.Error` describes the classes."
  @type failure :: {:banyan, :invalid | :unavailable | :unknown | :internal, String.t()}

  @doc "Builds the message that Go has registered as `\"%name\"`."
  @spec message(atom, Enumerable.t()) :: map
  def message(name, fields \\ []), do: fields |> Map.new() |> Map.put(:__struct__, name)

  @doc """
  Calls a handler, and returns `{:ok, reply}`, `{:error, reason}` for its error, or `{:error, t:failure/0}`.

  The options and retries are those of `Banyan.Client.call/4`.
  """
  @spec call([node] | node, target, term, [Banyan.Client.once_option()]) :: {:ok, term} | {:error, failure | term}
  def call(nodes, target, message, opts \\ []) do
    request(:call, nodes, target, message, Keyword.validate!(Banyan.Cookie.conceal(opts), [:once, :timeout]))
  end

  @doc "Sends a cast, and returns when it is on its way to the process. It is delivered at most once."
  @spec cast([node] | node, target, term, [Banyan.Client.option()]) :: :ok | {:error, failure}
  def cast(nodes, target, message, opts \\ []) do
    request(:cast, nodes, target, message, Keyword.validate!(Banyan.Cookie.conceal(opts), [:timeout]))
  end

  defp request(op, nodes, target, message, opts) do
    nodes = Banyan.Nodes.validate!(nodes)
    {name, key} = if is_tuple(target), do: target, else: {target, nil}
    fields = Enum.into(opts, %{op: op, name: name, key: key, value: message})

    case Banyan.Request.run(Banyan.Nodes.shared(nodes), fields) do
      {:error, %{reason: reason}} -> {:error, reason}
      result -> result
    end
  end
end

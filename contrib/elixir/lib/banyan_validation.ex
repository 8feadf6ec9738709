# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Validation do
  @moduledoc false
  # Refuses the requests that every service refuses, with the service's own errors. Connected and testing clients share
  # it. The rules follow service/internal/gateway and what it calls; test/validation_test.exs compares them with a node.
  #
  # Names, values and the contents of cursors depend on the service, so they are not checked here.

  # A node closes the connection over a message that exceeds its own limit, and that fails other requests.
  @max_size 120 * 1024 * 1024
  @max_delay 100 * 365 * 24 * 3600 * 1000
  @max_key 200
  @max_id 128
  @max_once 255
  @max_limit 1_000
  @max_integer Integer.pow(2, 512) - 1

  @invalid_key {:invalid, :"place.invalid_entity_key", "invalid key: use 1 to #{@max_key} bytes of UTF-8"}
  @invalid_id {:invalid, :"place.invalid_entity_key", "invalid id: use 1 to #{@max_id} bytes of UTF-8"}
  @invalid_page {:invalid, :"place.invalid_page", "invalid cursor or limit"}

  defguardp is_absent(value) when value in [nil, :undefined]
  defguardp is_int64(value) when value in -0x8000000000000000..0x7FFFFFFFFFFFFFFF
  defguardp is_text(value) when is_binary(value) or (is_integer(value) and abs(value) <= @max_integer)

  @doc "Checks the fields of a request to the gateway."
  @spec check(map) :: :ok | {:invalid, code :: atom, message :: String.t()}
  def check(fields) do
    given = Map.reject(fields, fn {_, value} -> is_absent(value) end)

    with :ok <- check_size(fields),
         :ok <- Enum.find_value(given, :ok, &field_error/1) do
      check_operation(given.op, given, Banyan.Request.digits(given[:key]))
    end
  end

  defp check_size(fields) do
    if :erlang.external_size(fields) > @max_size,
      do: invalid("the request is too large: the limit is #{@max_size} bytes"),
      else: :ok
  end

  defp field_error({name, value}) do
    if cause = cause(name, value), do: invalid("invalid #{name} => #{brief(value)}: #{cause}")
  end

  defp cause(name, value) when name in [:name, :part, :key, :cursor, :once] and not is_text(value) do
    "it must be a binary or an integer"
  end

  defp cause(:once, once) when is_binary(once) and byte_size(once) not in 1..@max_once do
    "use 1 to #{@max_once} bytes"
  end

  defp cause(:delay, delay) when delay not in 0..@max_delay, do: "use 0 to #{@max_delay} milliseconds"
  defp cause(:limit, limit) when not is_integer(limit), do: "etf: int: want integer, got #{describe(limit)}"
  defp cause(:limit, limit) when not is_int64(limit), do: "etf: int: the integer does not fit 64 bits"

  defp cause(name, flag) when name in [:urgent, :newest] and not is_boolean(flag) do
    "etf: bool: want true or false, got #{describe(flag)}"
  end

  defp cause(_name, _value), do: nil

  # Only the service knows whether a target without a key is a singleton.
  defp check_operation(op, _fields, nil) when op in [:call, :cast], do: :ok
  defp check_operation(op, _fields, key) when op in [:call, :cast, :peek, :watch], do: check_key(key)
  defp check_operation(op, _fields, id) when op in [:start, :signal, :cancel, :await], do: check_id(id)
  defp check_operation(:enqueue, _fields, name) when name in [nil, ""], do: :ok
  defp check_operation(op, fields, name) when op in [:enqueue, :cancel_job], do: check_job_name(fields, name || "")
  defp check_operation(:page_log, fields, key), do: with(:ok <- check_key(key), do: check_limit(fields))

  defp check_operation(:page, fields, _key) do
    if proper_list?(Map.get(fields, :value, [])), do: check_limit(fields), else: invalid("the prefix must be a list")
  end

  defp check_operation(:rpc, fields, _key) do
    if proper_list?(fields.value), do: :ok, else: invalid("want a list of arguments, and a node that runs with -erlang")
  end

  defp check_key(key) when byte_size(key) in 1..@max_key, do: if(String.valid?(key), do: :ok, else: @invalid_key)
  defp check_key(_key), do: @invalid_key

  defp check_id(id) when byte_size(id) in 1..@max_id, do: check_key(id)
  defp check_id(_id), do: @invalid_id

  defp check_job_name(_fields, name) when byte_size(name) in 1..@max_key, do: :ok

  defp check_job_name(fields, name) do
    type = quoted(Banyan.Request.digits(fields[:name]) || "")
    name = name |> Stream.unfold(&String.next_codepoint/1) |> Enum.take(50) |> Enum.join() |> quoted()
    invalid("place: job #{type}: invalid name #{name} for place.Named: use 1 to #{@max_key} bytes")
  end

  defp check_limit(%{limit: limit}) when limit not in 1..@max_limit, do: @invalid_page
  defp check_limit(_fields), do: :ok

  defp proper_list?(list) when length(list) >= 0, do: true
  defp proper_list?(_other), do: false

  defp invalid(message), do: {:invalid, nil, message}

  ## Terms as Go prints them

  defp quoted(text), do: inspect(text, binaries: :as_strings)

  defp brief(value) when is_atom(value) or is_float(value) or is_int64(value) do
    ~c"~tw" |> :io_lib.format([value]) |> to_string() |> String.slice(0, 100)
  end

  defp brief(_value), do: "..."

  defp describe(value) when is_atom(value), do: "atom " <> String.slice(Atom.to_string(value), 0, 40)
  defp describe(value) when is_int64(value), do: "integer #{value}"
  defp describe(value) when is_integer(value), do: "a big integer"
  defp describe(value) when is_binary(value), do: "a binary of #{byte_size(value)} bytes"
  defp describe(value) when is_tuple(value), do: "a tuple of #{tuple_size(value)}"
  defp describe(value) when is_float(value), do: "float"
  defp describe(value) when is_map(value), do: "map"
  defp describe([]), do: "empty list"
  defp describe(value) when is_list(value), do: "list"
  defp describe(_value), do: "another type"
end

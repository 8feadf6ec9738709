# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Cookie do
  @moduledoc false
  # Holds a client's cookie in a closure. Supervisor reports, crash reports and inspect print child specifications,
  # arguments and states, but not the values that a function has captured.

  @type t :: (() -> atom)

  @doc "Wraps the option `:cookie` in a function. Call it before anything that can print the options."
  def conceal(opts) do
    Enum.map(opts, fn
      {:cookie, cookie} when cookie != nil and not is_function(cookie, 0) -> {:cookie, fn -> cookie end}
      other -> other
    end)
  end

  @doc "Validates a concealed cookie. The error does not include the value."
  @spec parse!((() -> term) | nil) :: t | nil
  def parse!(nil), do: nil

  def parse!(concealed) do
    text = text(concealed.())

    unless String.valid?(text) and text =~ ~r/\A[ -\xFF]{1,255}\z/u do
      raise ArgumentError,
            ":cookie must be a string or an atom of 1 to 255 Latin-1 characters, without control characters"
    end

    cookie = String.to_atom(text)
    fn -> cookie end
  end

  defp text(cookie) when is_binary(cookie), do: String.trim(cookie)
  defp text(cookie) when is_atom(cookie) and cookie not in [nil, true, false], do: Atom.to_string(cookie)
  defp text(_other), do: ""

  @doc "Sets the cookie for connections to one node. It never changes the cookie of the local node."
  @spec set(t | nil, node) :: :ok
  def set(cookie, node) do
    if cookie && node != node(), do: :erlang.set_cookie(node, cookie.())
    :ok
  catch
    # Distribution is not running, which the attempt to connect reports. This error would include the cookie.
    _, _ -> :ok
  end
end

# SPDX-License-Identifier: Apache-2.0
defmodule CookieTest do
  use ExUnit.Case
  alias Banyan.Client

  @moduletag :capture_log
  @secret "the-secret-of-the-service"

  defp shown(term), do: inspect(term, limit: :infinity, structs: false) <> to_string(:io_lib.format(~c"~p", [term]))

  # A handler of :logger, which also gets the reports that Logger does not print by default.
  def log(event, %{config: test}), do: send(test, {:logged, event})

  test "the cookie is not in a child specification, a state or a crash report" do
    :ok = :logger.add_handler(:cookie_test, __MODULE__, %{config: self()})
    on_exit(fn -> :logger.remove_handler(:cookie_test) end)

    # Since Elixir 1.15, a primary filter drops the reports of supervisors before any handler gets them.
    %{filters: filters} = :logger.get_primary_config()
    :ok = :logger.set_primary_config(:filters, [])
    on_exit(fn -> :logger.set_primary_config(:filters, filters) end)

    # A source that finds nothing, so that the client connects nowhere.
    opts = [name: Secretive, nodes: fn -> [] end, cookie: @secret]
    refute shown(Client.child_spec(opts)) =~ @secret
    supervisor = start_supervised!({Client, opts})
    children = for {_, pid, _, _} <- Supervisor.which_children(supervisor), do: pid
    for pid <- [supervisor | children], do: refute(shown(:sys.get_status(pid)) =~ @secret)

    catch_exit(GenServer.call(Secretive.Banyan.Nodes, :unexpected))
    assert_receive {:logged, %{msg: {:report, %{label: {:gen_server, :terminate}}}} = event}
    refute shown(event) =~ @secret
    assert_receive {:logged, %{msg: {:report, %{label: {:supervisor, :child_terminated}}}} = event}
    refute shown(event) =~ @secret
  end

  test "the cookie is not in the error of an invalid option" do
    for opts <- [
          [cookie: @secret, unknown: 1],
          [cookie: @secret, cookie: @secret],
          [cookie: @secret <> "\nmore"],
          [cookie: String.duplicate(@secret, 20)],
          [cookie: @secret <> <<255>>],
          [cookie: @secret <> "€"],
          [cookie: {@secret}],
          [cookie: ""]
        ] do
      opts = [name: Secretive, nodes: fn -> [] end] ++ opts
      error = assert_raise ArgumentError, fn -> Client.start_link(opts) end
      refute error.message =~ @secret
      assert {:error, reason} = start_supervised({Client, opts})
      refute shown(reason) =~ @secret
    end
  end

  @tag :service
  test "the local node keeps its cookie even if it is listed" do
    own = Node.get_cookie()
    start_supervised!({Client, name: Reflexive, nodes: [node()], cookie: @secret})
    assert Node.get_cookie() == own
  end

  # Starts a node that has a cookie of its own, and evaluates code there.
  defp on_other_node(name, flags, code, binding) do
    flags = ~w"-setcookie another -start_epmd false -kernel inet_dist_use_interface {127,0,0,1}" ++ flags
    args = Enum.map(flags, &to_charlist/1) ++ [~c"-pa" | Enum.map([Kernel, Logger, Client], &ebin/1)]
    {:ok, peer, _} = :peer.start_link(%{name: name, host: ~c"127.0.0.1", connection: :standard_io, args: args})
    {:ok, _} = :peer.call(peer, :application, :ensure_all_started, [:logger], 60_000)
    {result, _} = :peer.call(peer, Code, :eval_string, [code, binding], 60_000)
    :peer.stop(peer)
    result
  end

  defp ebin(module), do: module |> :code.which() |> :filename.dirname()

  @tag :service
  test "the cookie applies to the nodes of the service, including learned ones, and to no others" do
    code = """
    {:ok, _} = Banyan.Client.start_link(name: Shop, nodes: [first], cookie: cookie, connect_timeout: 20_000)
    {Banyan.Client.nodes(Shop), Node.get_cookie(), :erlang.get_cookie(:"other@127.0.0.1")}
    """

    result = on_other_node(:cookie, [], code, first: hd(Cluster.nodes()), cookie: "#{Node.get_cookie()}\n")
    assert result == {Map.new(Cluster.nodes(), &{&1, :up}), :another, :another}
  end

  # The nodes of this service share an address, so a fixed port reaches only one of them.
  @tag :service
  test "a node with a fixed port needs no port mapper" do
    {:ok, ports} = :erl_epmd.names({127, 0, 0, 1})
    {_, port} = List.keyfind(ports, ~c"a", 0)

    code = """
    {:ok, _} = Banyan.Client.start_link(name: Shop, nodes: [:"a@127.0.0.1"], cookie: cookie)
    Banyan.Client.peek(Shop, {"room", "unmapped"})
    """

    flags = ~w"-erl_epmd_port #{port} -dist_listen false"
    assert on_other_node(:unmapped, flags, code, cookie: Node.get_cookie()) == {:ok, nil}
  end
end

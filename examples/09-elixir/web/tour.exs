# SPDX-License-Identifier: Apache-2.0
#
# Uses each part of the service once. The arguments are the names of Go nodes.
Mix.install([{:banyan, path: Path.expand("../../../contrib/elixir", __DIR__)}])
Code.require_file("lib/shop.ex", __DIR__)
alias Banyan.Client

Process.register(self(), Shop.Inbox)
nodes = Enum.map(System.argv(), &String.to_atom/1)
{:ok, _} = Supervisor.start_link([{Shop, nodes: nodes}], strategy: :one_for_one)
user = System.os_time()

# Live updates arrive as messages, as in the handle_info/2 of a LiveView.
{:ok, cart, nil} = Client.watch(Shop, {"cart", user})
{:ok, history} = Client.follow(Shop, {"cart", user}, "history")

IO.inspect(Shop.add_item(user, "tea", 2, once: "click 1"), label: "add")
IO.inspect(Shop.add_item(user, "tea", 2, once: "click 1"), label: "the same click again")
{:error, error} = Shop.add_item(user, "tea", 0)
IO.inspect({error.class, error.code}, label: "add none")

receive do: ({:banyan, ^cart, {:state, state}} -> IO.inspect(state.items, label: "watched"))
receive do: ({:banyan, ^history, {:entry, added}} -> IO.inspect(added.entry.item, label: "followed"))

{:ok, %{rows: [largest]}} = Client.page(Shop, "cart", "size", limit: 1)
IO.inspect(largest.state.size, label: "the largest cart")

:ok = Shop.mail("ann", "Welcome")
receive do: ({:mail, mail} -> IO.inspect(mail.subject, label: "mailed"))

order = {"checkout", user}
:ok = Client.start_workflow(Shop, order, %{user: "ann"})
:ok = Client.signal(Shop, order, "payment", 700)
IO.inspect(Client.await(Shop, order), label: "checkout")
receive do: ({:mail, mail} -> IO.inspect(mail.subject, label: "mailed"))

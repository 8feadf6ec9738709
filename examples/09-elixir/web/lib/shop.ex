# SPDX-License-Identifier: Apache-2.0
defmodule Shop do
  @moduledoc "The Elixir side of the shop."
  use Application

  @impl true
  def start(_type, _args) do
    Supervisor.start_link([{Shop, Application.fetch_env!(:web, Shop)}], strategy: :one_for_one)
  end

  def child_spec(opts) do
    Banyan.Client.child_spec([name: Shop, workers: [Shop.Mailer]] ++ opts)
  end

  def add_item(user, item, count, opts \\ []) do
    Banyan.Client.call(Shop, {"cart", user}, Banyan.message(:add_item, item: item, count: count), opts)
  end

  def mail(to, subject, opts \\ []), do: Banyan.Client.enqueue(Shop, "mail", %{to: to, subject: subject}, opts)
end

defmodule Shop.Mailer do
  @moduledoc "Stands in for a mail service: it sends each mail to the process `Shop.Inbox`."
  @behaviour Banyan.Worker

  @impl true
  def perform(%Banyan.Job{args: %{to: ""}}), do: {:cancel, "no address"}

  def perform(%Banyan.Job{args: mail}) do
    case Process.whereis(Shop.Inbox) do
      nil -> {:snooze, 1}
      inbox -> {:ok, send(inbox, {:mail, mail})}
    end
  end
end

# SPDX-License-Identifier: Apache-2.0
#
# One node of a web tier under load, for TestDeployAndPause. It reads a command from each line of its input, and
# answers "done". It crashes if a request fails.
Mix.install([{:banyan, path: Path.expand("../../../contrib/elixir", __DIR__)}])
Code.require_file("../web/lib/shop.ex", __DIR__)

defmodule Load do
  def serve(users) do
    case String.trim(IO.gets("")) do
      "plain" -> done(start("plain", fn _ -> [] end))
      "once" -> done(start("once", &[once: &1]))
      "stop" -> done(stop(users))
      "mails" -> done(mails())
    end
  end

  defp done(users) do
    IO.puts("done")
    serve(users)
  end

  defp start(phase, options) do
    for n <- 1..8, do: Task.async(fn -> shop("#{node()} #{phase} #{n}", 1, options) end)
  end

  # The reply is the size of the cart, so it shows a lost or repeated call.
  defp shop(user, i, options) do
    {:ok, ^i} = Shop.add_item(user, "tea", 1, options.(i))
    :ok = Shop.mail(user, "#{user} #{i}", options.("#{user} #{i}"))

    receive do
      :stop -> {user, i}
    after
      10 -> shop(user, i + 1, options)
    end
  end

  defp stop(users) do
    for user <- users, do: send(user.pid, :stop)

    for {user, count} <- Task.await_many(users, 60_000), some <- Enum.chunk_every(1..count, 100) do
      IO.puts("enqueued: " <> Enum.map_join(some, ",", &"#{user} #{&1}"))
    end

    []
  end

  defp mails do
    subjects = Stream.repeatedly(&next_subject/0) |> Enum.take_while(& &1)
    for some <- Enum.chunk_every(subjects, 100), do: IO.puts("ran: " <> Enum.join(some, ","))
    []
  end

  defp next_subject do
    receive do
      {:mail, mail} -> mail.subject
    after
      0 -> nil
    end
  end
end

Process.register(self(), Shop.Inbox)
{:ok, _} = Supervisor.start_link([{Shop, nodes: Enum.map(System.argv(), &String.to_atom/1)}], strategy: :one_for_one)
Load.serve([])

# SPDX-License-Identifier: Apache-2.0
defmodule ShopTest do
  use ExUnit.Case, async: true
  use Banyan.Testing, client: Shop

  test "an item goes to the user's cart" do
    stub(Shop, :call, fn {"cart", "ann"}, %{item: "tea", count: count} -> {:ok, count} end)
    assert Shop.add_item("ann", "tea", 2) == {:ok, 2}
  end

  test "a mail is enqueued, and its worker delivers it" do
    :ok = Shop.mail("ann", "Welcome")
    job = assert_enqueued(Shop, type: "mail", args: %{to: "ann"})

    Process.register(self(), Shop.Inbox)
    assert {:ok, _} = perform_job(Shop.Mailer, job.args)
    assert_received {:mail, %{subject: "Welcome"}}
  end
end

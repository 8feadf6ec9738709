# SPDX-License-Identifier: Apache-2.0
defmodule ImportTest.LikeMox do
  def stub(mock, _name, _function), do: {:mox, mock}
end

defmodule ImportTest.LikeOban do
  defmacro __using__(_opts) do
    quote do
      def perform_job(_worker, _args, _opts \\ []), do: :oban
      def all_enqueued(_opts \\ []), do: :oban
      def assert_enqueued(_opts, _timeout \\ :none), do: :oban
      def refute_enqueued(_opts, _timeout \\ :none), do: :oban
    end
  end
end

defmodule ImportTest.Template do
  use ExUnit.CaseTemplate

  using do
    quote do
      use ImportTest.LikeOban
      use Banyan.Testing, client: Unimported, import: false
      import ImportTest.LikeMox
    end
  end
end

defmodule ImportTest do
  use ImportTest.Template, async: true

  setup_all do
    start_supervised!({Banyan.Client, name: Unimported, testing: true})
    :ok
  end

  test "with import: false, Mox and Oban keep their names" do
    assert stub(Clock, :now, fn -> 1 end) == {:mox, Clock}
    assert [perform_job(Worker, %{}), all_enqueued([]), assert_enqueued([], 1), refute_enqueued([])] == oban(4)

    :ok = Banyan.Client.enqueue(Unimported, "mail", %{to: "ann"})
    Banyan.Testing.assert_enqueued(Unimported, type: "mail")
  end

  test "an invalid :import raises" do
    assert_raise ArgumentError, ~r/:import must be/, fn ->
      Code.compile_string("defmodule ImportTest.Invalid, do: use(Banyan.Testing, client: Shop, import: :none)")
    end
  end

  defp oban(count), do: List.duplicate(:oban, count)
end

defmodule ImportTest.Partial do
  use ExUnit.Case, async: true
  use Banyan.Testing, client: PartlyImported, import: [except: [stub: 3]]
  import ImportTest.LikeMox

  setup_all do
    start_supervised!({Banyan.Client, name: PartlyImported, testing: true})
    :ok
  end

  test "a list selects the imports" do
    assert stub(Clock, :now, fn -> 1 end) == {:mox, Clock}
    assert all_enqueued(PartlyImported) == []
  end
end

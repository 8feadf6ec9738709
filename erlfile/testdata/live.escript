#!/usr/bin/env escript
%% SPDX-License-Identifier: Apache-2.0
%% Dumps tables while another process writes to them: escript live.escript DIR
%% Prints the name of each file, and the number of rows that ets:file2tab reads from it.
main([Dir]) ->
    Insert = fun(T, I) -> ets:insert(T, {-I, I}) end,
    Delete = fun(T, I) -> ets:delete(T, I) end,
    dump(Dir, "inserts.tab", Insert, []),
    dump(Dir, "deletes.tab", Delete, []),
    dump(Dir, "deletes-counted.tab", Delete, [{extended_info, [object_count]}]),
    dump(Dir, "deletes-md5.tab", Delete, [{extended_info, [md5sum]}]).

dump(Dir, Name, Write, Options) ->
    T = ets:new(live, [public]),
    ets:insert(T, [{I, I} || I <- lists:seq(1, 300)]),
    {Writer, Ref} = spawn_monitor(fun() -> write(T, Write, 1) end),
    File = filename:join(Dir, Name),
    ok = ets:tab2file(T, File, Options),
    exit(Writer, kill),
    receive {'DOWN', Ref, _, _, _} -> ok end,
    {ok, Info} = ets:tabfile_info(File),
    {ok, Back} = ets:file2tab(File),
    case {proplists:get_value(size, Info), ets:info(Back, size)} of
        {Header, Rows} when Header =:= Rows; Rows =:= 0; Rows > 600 -> dump(Dir, Name, Write, Options);
        {_, Rows} -> io:format("~s ~b~n", [Name, Rows])
    end.

%% tab2file fixes the table after it has taken its size.
write(T, Write, I) when I =< 100 ->
    case ets:info(T, safe_fixed) of
        false -> erlang:yield(), write(T, Write, I);
        _ -> Write(T, I), write(T, Write, I + 1)
    end;
write(_, _, _) -> ok.

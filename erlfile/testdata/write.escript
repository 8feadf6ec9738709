#!/usr/bin/env escript
%% SPDX-License-Identifier: Apache-2.0
%% Writes the files that the tests read into a directory: escript write.escript DIR
main([Dir]) ->
    Stock = ets:new(stock, [ordered_set, {keypos, 2}]),
    ets:insert(Stock, [{item, <<"tea">>, 7, #{cents => 350, tags => [<<"green">>]}}, {item, <<"grüße"/utf8>>, 0, #{cents => 1, tags => []}},
                       {item, <<"large">>, 1, #{cents => 2, tags => [binary:copy(<<"x">>, 66000)]}}]),
    ok = ets:tab2file(Stock, filename:join(Dir, "checked.tab"), [{extended_info, [object_count, md5sum]}]),
    Tags = ets:new(tags, [bag]),
    ets:insert(Tags, [{tea, 1}, {tea, 2}]),
    ok = ets:tab2file(Tags, filename:join(Dir, "plain.tab")),
    ok = mnesia:start(),
    {atomic, ok} = mnesia:create_table(users, [{attributes, [id, name, joined]}, {record_name, user}]),
    {atomic, ok} = mnesia:create_table(empty, [{type, bag}]),
    [ok = mnesia:dirty_write(users, {user, I, "ann", {{2024, 2, 29}, {12, 30, I}}}) || I <- lists:seq(1, 50)],
    ok = mnesia:dirty_delete(users, 50),
    {ok, Name, _} = mnesia:activate_checkpoint([{max, [schema, users, empty]}, {ram_overrides_dump, true}]),
    ok = mnesia:dirty_write(users, {user, 51, "after the checkpoint", {{2024, 1, 1}, {0, 0, 0}}}),
    ok = mnesia:backup_checkpoint(Name, filename:join(Dir, "mnesia.backup")),
    {atomic, ok} = mnesia:create_table(split, [{frag_properties, [{n_fragments, 4}]}]),
    [ok = mnesia:activity(transaction, fun mnesia:write/1, [{split, I, I}], mnesia_frag) || I <- lists:seq(1, 20)],
    {ok, All, _} = mnesia:activate_checkpoint([{max, mnesia:system_info(tables) -- [users]}, {ram_overrides_dump, true}]),
    ok = mnesia:backup_checkpoint(All, filename:join(Dir, "fragments.backup")).

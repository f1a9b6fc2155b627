#!/usr/bin/env escript
%% The reader of brod. support/clients/compacted_topics.py defines its arguments and its output.
-mode(compile).
-include_lib("brod/include/brod.hrl").

-define(TIMEOUT_MS, 30000).

main([Bootstrap, Topic, Isolation | Starts]) ->
    logger:set_primary_config(level, error),
    {ok, _} = application:ensure_all_started(brod),
    ok = brod:start_client(kpro:parse_endpoints(Bootstrap), client),
    [read(list_to_binary(Topic), list_to_atom(Isolation), list_to_integer(Start)) || Start <- Starts].

read(Topic, Isolation, Start) ->
    {ok, Consumer} = brod_consumer:start_link(whereis(client), Topic, 0, [{isolation_level, Isolation}]),
    ok = brod_consumer:subscribe(Consumer, self(), [{begin_offset, Start}, {prefetch_count, 1000}]),
    show(Consumer, Start, []),
    ok = brod_consumer:stop(Consumer).

%% Prints the records up to the last one. brod returns the value of a tombstone as an empty binary.
show(Consumer, Start, []) ->
    receive
        {Consumer, #kafka_message_set{messages = Records}} -> show(Consumer, Start, Records);
        {Consumer, Error} -> error(Error)
    after ?TIMEOUT_MS -> error(no_record_arrived)
    end;
show(Consumer, Start, [#kafka_message{offset = Offset, key = Key, value = Value} | Rest]) ->
    io:format("~b ~b ~s ~s~n", [Start, Offset, Key, case Value of <<>> -> "null"; _ -> Value end]),
    Key =:= <<"end">> orelse show(Consumer, Start, Rest).

# What is tried. Sourced by run.sh; each scenario runs in a subshell with `set -e` and cleans up
# through `finish`.

HEALTH="Check this machine's health and report anything above 80%"
SUM="Calculate 3.5 * 12 and tell me the result"

# Two machines behind routers of their own and a relay outside; everybody knows only the relay.
# NAT_KIND says how the routers choose ports.
two_lans() {
  bridge wan0
  bridge lan1
  bridge lan2
  host relay wan0 203.0.113.10/24
  router nat1 wan0 203.0.113.1/24 lan1 192.168.1.1/24
  router nat2 wan0 203.0.113.2/24 lan2 192.168.2.1/24
  host a lan1 192.168.1.11/24 192.168.1.1
  host b lan2 192.168.2.11/24 192.168.2.1
  reach relay relay --seed 1 --listen /ip4/203.0.113.10/tcp/4011 --relay-server --autonat
  local boot
  boot=$(last relay started '.addrs[0]')
  for name in a b; do
    reach "$name" "$name" --seed "$([ "$name" = a ] && echo 2 || echo 3)" \
      --listen /ip4/0.0.0.0/tcp/4011 --bootstrap "$boot" --relay-client --autonat
  done
  for name in a b; do
    until_ok 60 "$name holds a reservation" status_is "$name" '.reach.relays | length == 1'
    until_ok 60 "$name knows that it cannot be dialled" \
      status_is "$name" '.reach.reachability == "private"'
  done
  local id
  id=$(last b started .peer_id)
  until_ok 60 "a has met b" \
    status_is a "any(.peers[]; .peer_id == \"$id\" and .member)"
}

# Gossip and a block from b to a.
exchange() {
  local id cid
  id=$(last b started .peer_id)
  until_ok 30 "a and b are in one mesh" \
    status_is a "any(.peers[]; .peer_id == \"$id\" and .in_mesh)"
  tell b publish hello from the other side
  until_ok 30 "gossip arrived" said a '.event == "gossip" and .text == "hello from the other side"'
  tell b put 500000
  until_ok 30 "b has a block" said b '.event == "put"'
  cid=$(last b put .cid)
  tell a get "$cid" "$id"
  until_ok 60 "a has the block" said a '.event == "got"'
  echo "     half a megabyte took $(last a got .millis) ms"
}

# Routers that choose a new port for every destination: no hole can be punched.
scenario_relay() {
  NAT_KIND=fully-random two_lans
  local id
  id=$(last b started .peer_id)
  exchange
  until_ok 60 "hole punching was tried and given up" \
    eval 'status_is a ".stats.holes_failed >= 1" || status_is b ".stats.holes_failed >= 1"'
  until_ok 5 "a and b are still connected through the relay" \
    status_is a "any(.peers[]; .peer_id == \"$id\" and .relayed)"
  until_ok 5 "the relay counts the circuit" status_is relay '.stats.circuits >= 1'
}

# Routers that keep the port: the relay is needed for a moment only.
scenario_punch() {
  NAT_KIND= two_lans
  local id
  id=$(last b started .peer_id)
  until_ok 90 "a and b are connected directly" \
    status_is a "any(.peers[]; .peer_id == \"$id\" and (.relayed | not))"
  until_ok 60 "and no longer through the relay" eval \
    'status_is a ".stats.relayed == 0" && status_is b ".stats.relayed == 0"'
  exchange
}

# Two machines behind routers of their own and a relay outside, all of them the product; the two know
# only the relay. NAT_KIND as above.
lans() {
  bridge wan0
  bridge lan1
  bridge lan2
  host relay wan0 203.0.113.10/24
  router nat1 wan0 203.0.113.1/24 lan1 192.168.1.1/24
  router nat2 wan0 203.0.113.2/24 lan2 192.168.2.1/24
  host a lan1 192.168.1.11/24 192.168.1.1
  host b lan2 192.168.2.11/24 192.168.2.1
  pagi_node relay relay /ip4/203.0.113.10/tcp/4011 --no-mdns --relay-server --open
  local boot name old file cid did done
  boot=$(address_of relay)
  for name in a b; do
    pagi_node "$name" "$name" /ip4/0.0.0.0/tcp/4011 --no-mdns --bootstrap "$boot"
  done
  for name in relay a b; do twin "$name" >"$work/$name.twin"; done
  until_ok 90 "a and b have a connection, behind two routers" connected a b
  old=$(head_of a)

  file=$work/document.json
  echo '{"from": "the other side"}' >"$file"
  cid=$(pagi b ipfs put "$file" | jq -r .cid)
  until_ok 60 "a has a block of b" eval "pagi a ipfs get $cid | grep -q 'the other side'"
  did=$(pagi b twin list | jq -r '.[0].did')
  until_ok 60 "a knows b's twin" eval "pagi a status | grep -q $did"
  done=$(pagi a msg send "$did" "Are you there?")
  echo "$done" | jq -e '.status == "delivered"' >/dev/null || {
    echo "     not delivered: $done" >&2
    return 1
  }
  echo "     b's twin has taken a's message, and said so"
  pagi b msg allow "$(pagi a twin list | jq -r '.[0].did')" >/dev/null
  done=$(timeout 60 "$PAGI" --json --data-dir "$work/a" msg ask "$did" "What is 12 * (3 + 4)?")
  echo "$done" | grep -q 84 || {
    echo "     no answer: $done" >&2
    return 1
  }
  echo "     a has b's twin's private answer to a question: 84"
  cid=$(ask b "$HEALTH")
  until_ok 90 "all have b's lesson" merged "$cid" relay a b
  until_ok 90 "one swarm" one_swarm "$old" 4 relay a b
}

# Routers that keep the port: a hole is punched.
scenario_lans() {
  NAT_KIND= lans
}

# Routers that choose a new port for every destination: everything goes through the relay.
scenario_lans_relayed() {
  NAT_KIND=fully-random lans
}

# A router that forwards ports to those who ask it: what is behind it can be dialled. The addresses
# outside look public, since a router without a public one is of no use.
scenario_upnp() {
  bridge wan0
  bridge lan1
  router gate wan0 11.0.0.1/24 lan1 192.168.1.1/24
  host a lan1 192.168.1.11/24 192.168.1.1
  host b wan0 11.0.0.9/24
  ip netns exec gate python3 "$here/gateway.py" 192.168.1.1 11.0.0.1 >"$work/gateway.log" 2>&1 &
  pids+=($!)
  until_ok 10 "the router listens" grep -q listening "$work/gateway.log"
  pagi_node a a /ip4/0.0.0.0/tcp/4011 --no-mdns --no-relay --upnp --open
  until_ok 60 "a is to be found at its router's address" eval \
    'pagi a peers network | jq -e ".external_addrs | any(startswith(\"/ip4/11.0.0.1/tcp/4011/\"))"'
  pagi_node b b /ip4/11.0.0.9/tcp/4011 --no-mdns --no-relay \
    --bootstrap "/ip4/11.0.0.1/tcp/4011/p2p/$(peer_id a)"
  until_ok 30 "b has dialled a through the router" connected b a
  for name in a b; do twin "$name" >/dev/null; done
  local old cid
  old=$(head_of a)
  cid=$(ask b "$HEALTH")
  until_ok 90 "both have the lesson" merged "$cid" a b
  until_ok 60 "one swarm" one_swarm "$old" 3 a b
}

# Open nodes on a local network, without an address of each other.
scenario_mdns() {
  bridge lan0
  local names=(m1 m2 m3) n=1 old cid
  for name in "${names[@]}"; do
    host "$name" lan0 "192.168.7.$n/24"
    pagi_node "$name" "$name" /ip4/0.0.0.0/tcp/4011 --open
    twin "$name" >/dev/null
    n=$((n + 1))
  done
  for name in "${names[@]}"; do
    until_ok 60 "$name has met the others" eval "[ \$(peers $name) -ge 2 ]"
  done
  old=$(head_of m1)
  cid=$(ask m2 "$HEALTH")
  until_ok 90 "all have the lesson" merged "$cid" "${names[@]}"
  until_ok 60 "one swarm" one_swarm "$old" 4 "${names[@]}"
}

# Fresh nodes of two users on a local network, and at last a copy of one of them on a third machine.
scenario_joining() {
  bridge lan0
  host ann lan0 192.168.7.1/24
  host bob lan0 192.168.7.2/24
  host copy lan0 192.168.7.3/24
  local -A user=([ann]=61001 [bob]=61002 [copy]=61001) pid
  local name old lesson block code
  # The users may not be allowed into the folder that the program was built in.
  chmod 755 "$work" && touch "$work/pagi" && mount --bind "$PAGI" "$work/pagi"
  trap 'umount -l "$work/pagi"; finish' EXIT
  PAGI=$work/pagi
  start() {
    mkdir -p "$work/$1" && chown -R "${user[$1]}" "$work/$1"
    USER=$1 RUN_AS=${user[$1]} pagi_node "$1" "$1" /ip4/0.0.0.0/tcp/4011 "${@:2}"
    pid[$1]=${pids[-1]}
  }
  stop() { kill "${pid[$1]}" && wait "${pid[$1]}"; }
  shows() { pagi "$1" status | jq -e "$2"; }
  has_block() { pagi bob ipfs get "$block" --timeout 3 | grep -q 'of ann'; }
  nothing_passed() {
    if has_block 2>/dev/null || merged "$lesson" bob; then return 1; fi
    [ "$(pagi bob events | grep -c -e of-ann -e "$lesson")" = 0 ]
    for name in ann bob; do
      shows "$name" '(.swarm.nodes | length) == 1 and all(.swarm.twins[]; .local)' >/dev/null
    done
    echo "     no twin, lesson, event or block has passed"
  }

  for name in ann bob; do start "$name" && twin "$name" >/dev/null; done
  old=$(head_of ann)
  lesson=$(ask ann "$HEALTH")
  until_ok 60 "ann has her lesson" merged "$lesson" ann
  echo '{"secret": "of ann"}' >"$work/document.json"
  block=$(pagi ann ipfs put "$work/document.json" | jq -r .cid)
  for name in ann bob; do
    until_ok 60 "$name sees a node nearby" shows "$name" '.membership.nearby | length == 1'
  done
  nothing_passed

  stop bob && start bob --bootstrap "$(address_of ann)"
  until_ok 60 "bob shows a code" shows bob .membership.waiting.code
  code=$(pagi bob status | jq -r .membership.waiting.code)
  until_ok 10 "ann shows it too" shows ann \
    ".membership.requests[0] | .code == \"$code\" and (.name | startswith(\"bob@\"))"
  nothing_passed
  pagi ann swarm admit "$code" >/dev/null
  until_ok 90 "one swarm" one_swarm "$old" 3 ann bob
  until_ok 30 "bob has the block" has_block

  for name in ann bob; do
    stop "$name"
    ip -n "$name" addr flush dev eth0
    ip -n "$name" addr add "192.168.7.$((${user[$name]} - 60900))/24" dev eth0
    ip -n "$name" route replace 224.0.0.0/4 dev eth0
  done
  cp -r "$work/ann" "$work/copy"
  for name in ann bob; do start "$name"; done
  lesson=$(ask bob "$SUM")
  until_ok 90 "both have a new lesson, at new addresses" merged "$lesson" ann bob
  until_ok 90 "one swarm" one_swarm "$old" 4 ann bob

  stop bob && start copy
  for name in ann copy; do until_ok 60 "$name notices the other" shows "$name" .node.copy_at; done
}

# five: five nodes of the product on one switch; all know the first.
five() {
  bridge lan0
  nodes=(n1 n2 n3 n4 n5)
  local n=1
  for name in "${nodes[@]}"; do
    host "$name" lan0 "192.168.8.$n/24"
    n=$((n + 1))
  done
}

start_five() {
  local boot=(--open)
  for name in "${nodes[@]}"; do
    pagi_node "$name" "$name" "/ip4/192.168.8.${name#n}/tcp/4011" --no-mdns "${boot[@]}"
    twin "$name" >/dev/null
    boot=(--bootstrap "$(address_of n1)")
  done
}

scenario_loss() {
  five
  bad_cables 20 200 "${nodes[@]}"
  start_five
  for name in "${nodes[@]}"; do
    until_ok 180 "$name has met the others" eval "[ \$(peers $name) -ge 4 ]"
  done
  local old cid
  old=$(head_of n1)
  cid=$(ask n2 "$HEALTH")
  until_ok 300 "all have the lesson" merged "$cid" "${nodes[@]}"
  until_ok 180 "one swarm" one_swarm "$old" 6 "${nodes[@]}"
}

scenario_partition() {
  five
  start_five
  for name in "${nodes[@]}"; do
    until_ok 60 "$name has met the others" eval "[ \$(peers $name) -ge 4 ]"
  done
  local old one two
  old=$(head_of n1)
  bridge lan9
  for name in n4 n5; do ip link set "$name-eth0" master lan9; done
  until_ok 90 "three see each other only" eval '[ $(peers n1) = 2 ]'
  until_ok 90 "two see each other only" eval '[ $(peers n4) = 1 ]'
  one=$(ask n2 "$HEALTH")
  two=$(ask n5 "$SUM")
  until_ok 120 "three have their lesson" merged "$one" n1 n2 n3
  until_ok 120 "two have theirs" merged "$two" n4 n5
  [ "$(head_of n1)" != "$(head_of n4)" ]
  for name in n4 n5; do ip link set "$name-eth0" master lan0; done
  until_ok 180 "all see each other again" eval \
    '[ $(peers n1) = 4 ] && [ $(peers n5) = 4 ]'
  until_ok 180 "all have both lessons" eval \
    "merged $one ${nodes[*]} && merged $two ${nodes[*]}"
  until_ok 90 "one swarm" one_swarm "$old" 7 "${nodes[@]}"
}

# A cable that is cut: nobody says goodbye.
scenario_cut() {
  bridge lan0
  host c1 lan0 192.168.9.1/24
  host c2 lan0 192.168.9.2/24
  reach c1 c1 --seed 1 --listen /ip4/192.168.9.1/tcp/4011
  reach c2 c2 --seed 2 --listen /ip4/192.168.9.2/tcp/4011 \
    --bootstrap "$(last c1 started '.addrs[0]')"
  until_ok 20 "they have met" status_is c1 '.stats.connected == 1'
  ip link set c2-eth0 nomaster
  until_ok 60 "one notices" status_is c1 '.stats.connections == 0'
  until_ok 60 "the other notices" status_is c2 '.stats.connections == 0'
  ip link set c2-eth0 master lan0
  until_ok 90 "they are together again" status_is c1 '.stats.connected == 1'
}

# lending COMMAND...: a laptop borrows the model of two machines, all three behind routers of their own; COMMAND
# ends the first of them in the middle of an answer. MODEL names the folder of an installed model to lend instead
# of a stand-in for Ollama.
lending() {
  bridge wan0
  host relay wan0 203.0.113.10/24
  pagi_node relay relay /ip4/203.0.113.10/tcp/4011 --no-mdns --relay-server --open
  local boot name number=0 model=${MODEL:-stand-in}
  boot=$(address_of relay)
  for name in laptop spare desk; do
    number=$((number + 1))
    bridge "lan$number"
    router "nat$number" wan0 "203.0.113.$number/24" "lan$number" "192.168.$number.1/24"
    host "$name" "lan$number" "192.168.$number.11/24" "192.168.$number.1"
    pagi_node "$name" "$name" /ip4/0.0.0.0/tcp/4011 --no-mdns --bootstrap "$boot"
    twin "$name" >/dev/null
  done
  echo "${pids[-1]}" >"$work/desk.pid"
  for name in desk spare; do
    if [ -n "${MODEL:-}" ]; then
      mkdir -p "$work/$name/models" && ln -s "$MODEL" "$work/$name/models/"
    else
      ip netns exec "$name" python3 "$here/lending.py" serve 2>"$work/$name-model.log" &
      pids+=($!)
      pagi "$name" model use "$model" --url http://127.0.0.1:11434 >/dev/null
    fi
    pagi "$name" model lend "$(did_of laptop)" >/dev/null
    until_ok 90 "the laptop has a connection with $name" connected laptop "$name"
  done
  pagi laptop model use "$(basename "$model")" --peer "$(did_of desk)" --peer "$(did_of spare)" >/dev/null
  python3 "$here/lending.py" measure "$work/laptop" "$work/desk" "$@" >"$summary"
}

# The lender's process is killed.
scenario_lending() {
  NAT_KIND= lending sh -c "kill -9 \$(cat $work/desk.pid)"
}

# Everything goes through the relay, and the lender's cable is pulled: nothing says that it is gone.
scenario_lending_relayed() {
  NAT_KIND=fully-random lending ip link set desk-eth0 down
}

# An A2A agent talks to the node in its own home; the twin is in another home, and its machine is off the second time.
scenario_agents() {
  bridge wan0
  host relay wan0 203.0.113.10/24
  pagi_node relay relay /ip4/203.0.113.10/tcp/4011 --no-mdns --relay-server --open
  local boot name number=0 token twin started
  boot=$(address_of relay)
  for name in home far; do
    number=$((number + 1))
    bridge "lan$number"
    NAT_KIND=fully-random router "nat$number" wan0 "203.0.113.$number/24" "lan$number" "192.168.$number.1/24"
    host "$name" "lan$number" "192.168.$number.11/24" "192.168.$number.1"
    CONTROL=127.0.0.1:8006 pagi_node "$name" "$name" /ip4/0.0.0.0/tcp/4011 --no-mdns --bootstrap "$boot"
    twin "$name" >/dev/null
  done
  pagi far msg allow "$(pagi home twin list | jq -r '.[0].did')" >/dev/null
  token=$(pagi home token create agent --rights ask | jq -r .token)
  pagi home caller allow token:agent forward_task >/dev/null
  knows_far() { pagi home status | jq -e 'any(.swarm.twins[]; .name == "of-far")'; }
  until_ok 90 "the far twin is known" knows_far
  pagi home msg names bind of-far "$(pagi far twin list | jq -r '.[0].did')" >/dev/null
  agent() { ip netns exec home "$A2A_PYTHON" "$here/../a2a/behind_router.py" http://127.0.0.1:8006/a2a/of-far "$token" "$1" >"$work/$2.out"; }
  agent "What is 12 * (3 + 4)?" awake &
  until_ok 90 "the twin has answered" grep -q '^answer: .*84' "$work/awake.out"
  kill "${pids[-1]}" && wait "${pids[-1]}"
  agent "What is 6 * 7?" asleep &
  until_ok 90 "the task is kept" grep -q '^TASK_STATE_SUBMITTED .' "$work/asleep.out"
  started=$SECONDS
  pagi_node far far /ip4/0.0.0.0/tcp/4011 --no-mdns --bootstrap "$boot"
  until_ok 110 "the twin has woken and answered" grep -q '^answer: .*42' "$work/asleep.out"
  echo "answered through two routers; the kept task $((SECONDS - started)) s after its node was started" >"$summary"
}

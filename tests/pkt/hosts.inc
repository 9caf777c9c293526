# Names for the scripts of frames. The node is on the link 2001:db8::/64, with a peer and a router.

let NODE4    192.0.2.2
let NODE     2001:db8::1:2
let NODE_LL  fe80::ff:fe00:2          # from its MAC (RFC 2464 4)
let NODE_MAC 020000000002
let PEER4    192.0.2.7
let PEER     2001:db8::7
let PEER_MAC 020000000007
let ROUTER     fe80::99
let ROUTER_MAC 020000000099
let OTHER_MAC  020000000008
let FAR      2001:db8:ffff::5         # behind the router

# Solicited-node groups (RFC 4291 2.7.1), and the MAC addresses of groups (RFC 2464 7).
let NODE_GROUP    ff02::1:ff01:2
let NODE_LL_GROUP ff02::1:ff00:2
let NODE_GROUP_MAC 3333ff010002
let ALL_MAC 333300000001

# Ethernet, and IPv6 up to its payload length (RFC 8200 3). Next header and hop limit follow.
let V6  86dd 60000000 len
let IN  NODE_MAC PEER_MAC V6
let OUT PEER_MAC NODE_MAC V6
let IN_ROUTED  NODE_MAC ROUTER_MAC V6
let OUT_ROUTED ROUTER_MAC NODE_MAC V6

# RFC 4861 4.3 and 4.4, up to the target address. S: solicited, O: override.
let NS    [icmp6] 87 00 sum 00000000
let NA    [icmp6] 88 00 sum 00000000
let NA_S  [icmp6] 88 00 sum 40000000
let NA_O  [icmp6] 88 00 sum 20000000
let NA_SO [icmp6] 88 00 sum 60000000
let ASK_PEER   3333ff000007 NODE_MAC V6 3a ff NODE ff02::1:ff00:7 NS PEER 0101 NODE_MAC
let PROBE_PEER OUT 3a ff NODE PEER NS PEER 0101 NODE_MAC
let ANNOUNCE   ALL_MAC NODE_MAC V6 3a ff NODE ff02::1 NA_O NODE 0201 NODE_MAC

# RFC 4443 4.1 and 4.2, with identifier and sequence number.
let ECHO  [icmp6] 80 00 sum 12340001
let REPLY [icmp6] 81 00 sum 12340001
let PING  IN 3a 40 PEER NODE ECHO
let PONG  OUT 3a 40 NODE PEER REPLY

# RFC 3810 5.2, with the hop-by-hop router alert. The source address goes between the two parts.
let ALERT     3a 00 05020000 0100
let REPORT_IP 333300000016 NODE_MAC V6 00 01
let REPORT    ff02::16 ALERT [icmp6] 8f 00 sum 0000 0002
let JOIN      REPORT 04 00 0000 NODE_GROUP 04 00 0000 NODE_LL_GROUP

let GRATUITOUS ffffffffffff NODE_MAC 0806 0001 0800 0604 0001 NODE_MAC NODE4 000000000000 NODE4

macro tentative
  start
  > GRATUITOUS
  > REPORT_IP :: JOIN
  > 3333ff000002 NODE_MAC V6 3a ff :: NODE_LL_GROUP NS NODE_LL
  > NODE_GROUP_MAC NODE_MAC V6 3a ff :: NODE_GROUP NS NODE

macro up
  use tentative
  +1 > REPORT_IP NODE_LL JOIN
  > ANNOUNCE
  +1 > GRATUITOUS
  > ANNOUNCE

# The node is up, and the peer is REACHABLE.
macro neighbours
  use up
  < PING
  > ASK_PEER
  < IN 3a ff PEER NODE NA_SO PEER 0201 PEER_MAC
  > PONG

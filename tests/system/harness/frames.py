"""Sends Ethernet frames as a guest with any kernel could: through QEMU's end of its tap device."""

import ctypes
import os
import pathlib
import socket
import struct

from .network import SWITCH
from .vms import qemu_pids

PIDFD_GETFD = 438
VIRTIO_HEADER = bytes(12)  # Its size once the guest's driver has started.
ETH_P_ALL = 3


def vlan(number, kind=0x8100):
    """A VLAN tag."""
    return struct.pack(">HH", kind, number)


def arp(mac, address):
    """A gratuitous ARP request, from its EtherType on."""
    ip = socket.inet_aton(address)
    return struct.pack(">HHHBBH", 0x0806, 1, 0x0800, 6, 4, 1) + mac + ip + bytes(6) + ip


def ipv4(source, target, protocol, ports, rest=b""):
    """A TCP or UDP packet without options, from its EtherType on. `rest` follows the ports."""
    payload = (struct.pack(">HH", *ports) + rest).ljust(20, b"\0")
    header = struct.pack(">BBHIBBH4s4s", 0x45, 0, 20 + len(payload), 0, 64, protocol, 0,
                         socket.inet_aton(source), socket.inet_aton(target))
    total = sum(struct.unpack(">10H", header))
    checksum = struct.pack(">H", ~(total % 0xFFFF) & 0xFFFF)
    return b"\x08\x00" + header[:10] + checksum + header[12:] + payload


def with_invalid_length(packet):
    """The packet of ipv4(), with a total length beyond its frame."""
    return packet[:4] + struct.pack(">H", 1400) + packet[6:]


def advertisement(source, target):
    """An IPv6 neighbor advertisement, from its EtherType on."""
    source, target, everyone = (socket.inet_pton(socket.AF_INET6, address)
                                for address in (source, target, "ff02::1"))
    payload = struct.pack(">BBHI", 136, 0, 0, 0x20000000) + target
    return struct.pack(">HIHBB", 0x86DD, 6 << 28, len(payload), 58, 255) + source + everyone + payload


def passing(instance, mac, frames, switch=SWITCH):
    """Broadcasts each value of `frames`, and returns the keys of those that reach the switch."""
    pid = qemu_pids()[instance]
    number = next(int(link.name) for link in pathlib.Path(f"/proc/{pid}/fd").iterdir()
                  if os.readlink(link).endswith("net/tun"))
    process = os.pidfd_open(pid)
    tap = ctypes.CDLL(None).syscall(PIDFD_GETFD, process, number, 0)
    os.close(process)
    passed = set()
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL)) as capture:
        capture.bind((switch, 0))
        capture.settimeout(0.5)
        # The bridge cuts off what follows an IP packet, so the destination tells the frames apart.
        names = {bytes([0x03, 0xC2, 0, 0, 0, index]): name for index, name in enumerate(frames)}
        for destination, name in names.items():
            os.write(tap, VIRTIO_HEADER + destination + mac + frames[name])
        os.close(tap)
        last = b"\x03\xc2\xff\0\0\0"
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as marker:
            marker.sendto(last + bytes(58), (switch, 0))
        while (destination := capture.recv(2048)[:6]) != last:
            passed.add(names.get(destination))
    return passed - {None}

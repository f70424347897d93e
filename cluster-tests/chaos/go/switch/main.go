// The switch delays, drops, duplicates, reorders and corrupts IP packets, for kernels that have no netem. It creates a TUN
// device, prints `ready`, and writes each packet that is routed into the device back to it. The device ends with the process.
package main

import (
	"encoding/binary"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"syscall"
	"time"
	"unsafe"
)

var (
	device    = flag.String("device", "switch", "name of the TUN device")
	seed      = flag.Uint64("seed", 1, "seed of all random choices")
	delay     = flag.Duration("delay", 0, "one-way delay")
	jitter    = flag.Duration("jitter", 0, "up to this much is added to the delay; each link keeps its order")
	loss      = flag.Float64("loss", 0, "percent of packets that are dropped")
	duplicate = flag.Float64("duplicate", 0, "percent of packets that arrive twice")
	reorder   = flag.Float64("reorder", 0, "percent of packets that overtake the others")
	corrupt   = flag.Float64("corrupt", 0, "percent of TCP segments that get a flipped bit and a valid checksum")
)

type packet struct {
	bytes []byte
	due   time.Time
}

func open(name string) *os.File {
	fd, err := syscall.Open("/dev/net/tun", syscall.O_RDWR|syscall.O_NONBLOCK, 0)
	if err != nil {
		log.Fatal("/dev/net/tun: ", err)
	}
	var request [40]byte // struct ifreq
	copy(request[:syscall.IFNAMSIZ-1], name)
	binary.NativeEndian.PutUint16(request[syscall.IFNAMSIZ:], syscall.IFF_TUN|syscall.IFF_NO_PI)
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), syscall.TUNSETIFF, uintptr(unsafe.Pointer(&request))); errno != 0 {
		log.Fatal("TUNSETIFF: ", errno)
	}
	return os.NewFile(uintptr(fd), name)
}

// flipBit corrupts the payload and repairs the TCP checksum. Otherwise the kernel would only see a lost packet.
func flipBit(ip []byte, random *rand.Rand) {
	tcp := ip[int(ip[0]&15)*4:]
	if ip[9] != syscall.IPPROTO_TCP || len(tcp) < 20 || len(tcp) <= int(tcp[12]>>4)*4 {
		return
	}
	payload := tcp[int(tcp[12]>>4)*4:]
	payload[random.IntN(len(payload))] ^= 1 << random.IntN(8)
	tcp[16], tcp[17] = 0, 0
	sum := uint32(syscall.IPPROTO_TCP + len(tcp))
	for _, part := range [][]byte{ip[12:20], tcp} {
		for i, b := range part {
			sum += uint32(b) << (8 * (1 - i%2))
		}
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	binary.BigEndian.PutUint16(tcp[16:], ^uint16(sum))
}

func deliver(tun *os.File, queue <-chan packet) {
	for p := range queue {
		time.Sleep(time.Until(p.due))
		_, _ = tun.Write(p.bytes)
	}
}

func main() {
	flag.Parse()
	tun, random := open(*device), rand.New(rand.NewPCG(*seed, 0))
	chance := func(percent float64) bool { return random.Float64()*100 < percent }
	links := map[[8]byte]chan packet{} // by source and destination address
	fmt.Println("ready")
	for buffer := make([]byte, 1<<16); ; {
		size, err := tun.Read(buffer)
		if err != nil {
			log.Fatal(err)
		}
		if size < 20 || buffer[0]>>4 != 4 || chance(*loss) {
			continue
		}
		p := packet{append([]byte(nil), buffer[:size]...), time.Now().Add(*delay + time.Duration(random.Float64()*float64(*jitter)))}
		if chance(*corrupt) {
			flipBit(p.bytes, random)
		}
		isEarly, isTwice := chance(*reorder), chance(*duplicate)
		if isEarly || isTwice {
			_, _ = tun.Write(p.bytes)
		}
		if isEarly && !isTwice {
			continue
		}
		link := [8]byte(p.bytes[12:20])
		if links[link] == nil {
			links[link] = make(chan packet, 1<<14)
			go deliver(tun, links[link])
		}
		select {
		case links[link] <- p:
		default: // a real switch also drops packets when its queue is full
		}
	}
}

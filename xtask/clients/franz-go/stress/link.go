// Limits the bandwidth of connections. On plain loopback, a broker never sees half a request.

package main

import (
	"net"
	"sync/atomic"
	"time"
)

const (
	// Loopback's own buffers take megabytes.
	socketBufferBytes = 32 << 10
	// Handshakes and metadata need fewer bytes.
	transferBytesMin = 50_000
)

type link struct {
	// For each connection and direction. 0 is no limit.
	bytesPerSecond atomic.Int64
	// Whether a connection has begun a large transfer.
	hasTransfer atomic.Bool
}

// It lies below TLS, which moves about 16 KiB in each call.
type slowSocket struct {
	net.Conn
	link  *link
	bytes atomic.Int64
}

func (l *link) wrap(socket *net.TCPConn) net.Conn {
	exitOn(socket.SetWriteBuffer(socketBufferBytes))
	exitOn(socket.SetReadBuffer(2 * socketBufferBytes))
	return &slowSocket{Conn: socket, link: l}
}

func (s *slowSocket) Read(buffer []byte) (int, error) {
	count, err := s.Conn.Read(buffer)
	s.delay(count)
	return count, err
}

func (s *slowSocket) Write(buffer []byte) (int, error) {
	s.delay(len(buffer))
	return s.Conn.Write(buffer)
}

func (s *slowSocket) delay(bytes int) {
	if s.bytes.Add(int64(bytes)) >= transferBytesMin {
		s.link.hasTransfer.Store(true)
	}
	if rate := s.link.bytesPerSecond.Load(); rate > 0 {
		time.Sleep(time.Second * time.Duration(bytes) / time.Duration(rate))
	}
}

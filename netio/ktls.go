package netio

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Kernel TLS (Documentation/networking/tls.rst): after the handshake, the kernel receives the keys
// for sending and encrypts all output, so file ranges can still be sent with sendfile. crypto/tls
// continues to decrypt the input.

// From linux/tls.h.
const (
	tlsTX            = 1 // option of unix.SOL_TLS
	tlsSetRecordType = 1 // control message
	tlsCipherGCM128  = 51
	tlsCipherGCM256  = 52
)

// The TLS record type of alerts, and the alert levels and descriptions that we send.
const (
	recordAlert       = 21
	alertWarning      = 1
	alertFatal        = 2
	alertCloseNotify  = 0
	alertDecodeFailed = 50
)

// kernelAlertBytes is the size of an alert in TLS 1.3: record header, alert, content type and tag.
const kernelAlertBytes = recordHeadBytes + 2 + 1 + 16

var errNotForKernel = errors.New("netio: kernel TLS requires TLS 1.3 with AES-GCM")

// trafficKeys encrypt one direction of a connection with TLS 1.3 (RFC 8446, 7.3).
type trafficKeys struct {
	cipher uint16 // cipher ID from linux/tls.h
	key    []byte
	iv     [12]byte
}

// deriveKeys derives the keys from the traffic secret.
func deriveKeys(suite uint16, secret []byte) (k trafficKeys, err error) {
	var sum func() hash.Hash
	var size int
	switch suite {
	case tls.TLS_AES_128_GCM_SHA256:
		k.cipher, sum, size = tlsCipherGCM128, sha256.New, 16
	case tls.TLS_AES_256_GCM_SHA384:
		k.cipher, sum, size = tlsCipherGCM256, sha512.New384, 32
	default:
		return k, errNotForKernel
	}
	if k.key, err = expandLabel(sum, secret, "key", size); err != nil {
		return k, err
	}
	iv, err := expandLabel(sum, secret, "iv", len(k.iv))
	copy(k.iv[:], iv)
	return k, err
}

// expandLabel is HKDF-Expand-Label without a context.
func expandLabel(sum func() hash.Hash, secret []byte, label string, n int) ([]byte, error) {
	label = "tls13 " + label
	info := binary.BigEndian.AppendUint16(nil, uint16(n))
	info = append(append(append(info, byte(len(label))), label...), 0)
	return hkdf.Expand(sum, secret, string(info), n)
}

// nonce returns the nonce of record n, counted from 0.
func (k *trafficKeys) nonce(n uint64) []byte {
	out := bytes.Clone(k.iv[:])
	last := out[len(out)-8:]
	binary.BigEndian.PutUint64(last, binary.BigEndian.Uint64(last)^n)
	return out
}

func (k *trafficKeys) aead() (cipher.AEAD, error) {
	block, err := aes.NewCipher(k.key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// ticketRecords is an upper bound on the records of a session ticket, the only message that a
// server sends unprompted after the handshake.
const ticketRecords = 8

// nextSequence returns how many records have been sent with these keys, given the connection's most
// recent record. The result is 0 if last is a handshake record, which uses other keys.
func (k *trafficKeys) nextSequence(last []byte) (uint64, error) {
	aead, err := k.aead()
	if err != nil || len(last) < recordHeadBytes {
		return 0, err
	}
	for n := range uint64(ticketRecords) {
		if _, err := aead.Open(nil, k.nonce(n), last[recordHeadBytes:], last[:recordHeadBytes]); err == nil {
			return n + 1, nil
		}
	}
	return 0, nil
}

// install passes the keys to the kernel, with n as the sequence number of the next record.
func (k *trafficKeys) install(fd int, n uint64) error {
	if err := unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_ULP, "tls"); err != nil {
		return os.NewSyscallError("setsockopt TCP_ULP", err)
	}
	info := binary.NativeEndian.AppendUint16(nil, tls.VersionTLS13)
	info = binary.NativeEndian.AppendUint16(info, k.cipher)
	info = append(info, k.iv[4:]...)
	info = append(info, k.key...)
	info = append(info, k.iv[:4]...)
	info = binary.BigEndian.AppendUint64(info, n)
	if err := unix.SetsockoptString(fd, unix.SOL_TLS, tlsTX, string(info)); err != nil {
		return os.NewSyscallError("setsockopt TLS_TX", err)
	}
	return nil
}

// KernelTLS returns nil if the kernel supports TLS encryption, and otherwise the reason why not.
func KernelTLS() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	err = unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_ULP, "tls")
	switch err {
	case unix.ENOTCONN: // kernel TLS is available, but needs a connected socket
		err = nil
	case unix.ENOENT:
		err = errors.New("the kernel does not support TLS, or its module is not loaded (modprobe tls)")
	default:
		err = os.NewSyscallError("setsockopt TCP_ULP", err)
	}
	return errors.Join(err, unix.Close(fd))
}

// keyLog extracts the server's traffic secret from the key log that crypto/tls writes. Each line
// holds a label, the client random and the secret.
type keyLog struct {
	wire *wire
	also io.Writer // the listener's own KeyLogWriter, or nil
}

func (l keyLog) Write(line []byte) (int, error) {
	if f := bytes.Fields(line); len(f) == 3 && string(f[0]) == "SERVER_TRAFFIC_SECRET_0" {
		secret, err := hex.DecodeString(string(f[2]))
		if err != nil {
			return 0, fmt.Errorf("netio: invalid line in the TLS key log: %w", err)
		}
		l.wire.secret = secret
	}
	if l.also != nil {
		return l.also.Write(line)
	}
	return len(line), nil
}

// minKernelSendBuffer is the smallest send buffer, as reported by the kernel, for which kernel TLS
// is used. When a socket fills up, part of a record may be left over. Linux 6.1 queues that part
// later without sending it; if it filled the whole buffer, the socket would never become writable
// again.
const minKernelSendBuffer = 32 << 10

// pushRecords flushes the data queued in a full socket. Linux 6.1 holds back the TLS records of a
// sendfile call until it gets their last page, which a full socket never accepts.
func (c *Conn) pushRecords() {
	if err := unix.SetsockoptInt(c.fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1); err != nil {
		c.Close(os.NewSyscallError("setsockopt TCP_NODELAY", err))
	}
}

// kernelRetry is the interval of retryKernelSend.
const kernelRetry = 250 * time.Millisecond

// retryKernelSend tries a full socket again after a while. When TCP is short of memory, kernel TLS returns EAGAIN
// although the send queue is empty, and then no acknowledgement makes the socket writable again.
func (c *Conn) retryKernelSend() {
	if t := c.tls; !t.retrying {
		t.retrying = true
		c.loop.After(kernelRetry, func() {
			t.retrying = false
			c.onWritable()
		})
	}
}

// offload moves the encryption of all further output to the kernel. If it fails, this process
// continues to encrypt.
func (t *tlsSession) offload(fd int) error {
	w := t.wire
	secret, last := w.secret, w.last
	w.secret, w.last = nil, nil
	if t.state.Version != tls.VersionTLS13 || secret == nil {
		return errNotForKernel
	}
	k, err := deriveKeys(t.state.CipherSuite, secret)
	if err != nil {
		return err
	}
	if size, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF); err != nil || size < minKernelSendBuffer {
		return errors.Join(errNotForKernel, err)
	}
	n, err := k.nextSequence(last)
	if err != nil {
		return err
	}
	if err := k.install(fd, n); err != nil {
		return err
	}
	w.kernel = true
	return nil
}

// sendAlert sends an alert through the kernel's TLS.
func sendAlert(fd int, level, description byte) error {
	head := unix.CmsgLen(0)
	control := make([]byte, unix.CmsgSpace(1))
	if head == 16 { // on 64-bit platforms
		binary.NativeEndian.PutUint64(control, uint64(unix.CmsgLen(1)))
	} else {
		binary.NativeEndian.PutUint32(control, uint32(unix.CmsgLen(1)))
	}
	binary.NativeEndian.PutUint32(control[head-8:], unix.SOL_TLS)
	binary.NativeEndian.PutUint32(control[head-4:], tlsSetRecordType)
	control[head] = recordAlert
	_, err := unix.SendmsgN(fd, []byte{level, description}, control, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
	return err
}

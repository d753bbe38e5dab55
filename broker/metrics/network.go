package metrics

import "github.com/prometheus/client_golang/prometheus"

// Network contains the UDP socket metrics. They are set once, when the sockets are opened.
type Network struct {
	ReceiveBuffer       prometheus.Gauge
	ReceiveBufferWanted prometheus.Gauge
	SendBuffer          prometheus.Gauge
	SendBufferWanted    prometheus.Gauge
	SegmentOffload      prometheus.Gauge // 1 if sends use UDP_SEGMENT
	ReceiveOffload      prometheus.Gauge // 1 if receives use UDP_GRO
}

func newNetwork(b *builder) Network {
	gauge := func(name, help string) prometheus.Gauge {
		g := prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
		b.add(g)
		return g
	}
	return Network{
		ReceiveBuffer:       gauge("felix_udp_receive_buffer_bytes", "UDP receive buffer size granted by the kernel; the minimum across sockets."),
		ReceiveBufferWanted: gauge("felix_udp_receive_buffer_wanted_bytes", "UDP receive buffer size requested by the broker."),
		SendBuffer:          gauge("felix_udp_send_buffer_bytes", "UDP send buffer size granted by the kernel; the minimum across sockets."),
		SendBufferWanted:    gauge("felix_udp_send_buffer_wanted_bytes", "UDP send buffer size requested by the broker."),
		SegmentOffload:      gauge("felix_udp_gso_enabled", "1 if datagrams are sent with segmentation offload."),
		ReceiveOffload:      gauge("felix_udp_gro_enabled", "1 if datagrams are received with receive offload."),
	}
}

// A gRPC health server on grpc-go, which stops gracefully on SIGTERM.
//
//	server ADDRESS
//
// The server as a whole is SERVING, and shop.Down is NOT_SERVING.
package main

import (
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: server ADDRESS")
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	listener, err := net.Listen("tcp", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	statuses := health.NewServer()
	statuses.SetServingStatus("shop.Down", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, statuses)
	go func() {
		<-stop
		server.GracefulStop()
	}()
	// Returns once GracefulStop has seen the end of every connection.
	if err := server.Serve(listener); err != nil {
		log.Fatal(err)
	}
}

// A service that follows docs/guide/application-requirements.md, which has its tables.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lib/pq"
)

var db *sql.DB
var leaving int32
var outage = regexp.MustCompile("^(08|57P|53300|25006|40001)")

func takeOrder(w http.ResponseWriter, r *http.Request) {
	key := r.Header.Get("Idempotency-Key")
	item, err := io.ReadAll(r.Body)
	if key == "" || err != nil {
		http.Error(w, "send an Idempotency-Key", 400)
		return
	}
	retry := "nothing-done" // until COMMIT is sent
	// This function returns only errors of the database. Call other services outside it.
	answer, err := func() (string, error) {
		tx, err := db.BeginTx(r.Context(), nil)
		if err != nil {
			return "", err
		}
		defer tx.Rollback()
		var request string
		var answer sql.NullString
		err = tx.QueryRow(`INSERT INTO request_keys AS k (key, request) VALUES ($1, $2)
			ON CONFLICT (key) DO UPDATE SET asked = k.asked + 1 RETURNING request, answer`,
			key, string(item)).Scan(&request, &answer)
		if err != nil || request != string(item) {
			return "", err
		}
		if !answer.Valid {
			var id int64
			if err = tx.QueryRow("INSERT INTO orders (item) VALUES ($1) RETURNING id", string(item)).Scan(&id); err != nil {
				return "", err
			}
			answer.String = fmt.Sprintf(`{"id":%d}`, id)
			if _, err = tx.Exec("UPDATE request_keys SET answer = $2 WHERE key = $1", key, answer.String); err != nil {
				return "", err
			}
		}
		retry = "writer-changing"
		return answer.String, tx.Commit()
	}()
	var told *pq.Error
	switch {
	case errors.As(err, &told) && !outage.MatchString(string(told.Code)):
		w.WriteHeader(500) // another try would not help
	case err != nil:
		w.Header().Set("X-Holdfast-Retry", retry)
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(503)
	case answer == "":
		http.Error(w, "this key belongs to another request", 422)
	default:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(201)
		io.WriteString(w, answer)
	}
}

func main() {
	db, _ = sql.Open("postgres", os.Getenv("DATABASE_URL"))
	http.HandleFunc("/healthz", func(w http.ResponseWriter, r *http.Request) {
		if atomic.LoadInt32(&leaving) == 1 {
			w.WriteHeader(503)
		}
	})
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		level, _ := strconv.Atoi(r.Header.Get("X-Holdfast-Level"))
		if r.Method == "POST" {
			takeOrder(w, r)
		} else if level < 1 {
			io.WriteString(w, "tea, and what others like")
		} else {
			io.WriteString(w, "tea")
		}
	})
	server := &http.Server{Addr: ":" + os.Getenv("PORT")}
	go server.ListenAndServe()
	fmt.Println("ready")
	ending := make(chan os.Signal, 1)
	signal.Notify(ending, syscall.SIGTERM)
	<-ending
	atomic.StoreInt32(&leaving, 1)
	time.Sleep(5 * time.Second)
	server.Shutdown(context.Background())
}

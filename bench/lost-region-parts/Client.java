import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.Scanner;

/** Sends one GET for each line of input, and prints the edge that served it, or an empty line. Arguments: URL, timeout in ms. */
public class Client {
  public static void main(String[] args) throws InterruptedException {
    var client = HttpClient.newHttpClient();
    var request = HttpRequest.newBuilder(URI.create(args[0])).timeout(Duration.ofMillis(Long.parseLong(args[1]))).build();
    for (var input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
      try {
        var response = client.send(request, HttpResponse.BodyHandlers.discarding());
        System.out.println(response.statusCode() == 200 ? response.headers().firstValue("x-holdfast-edge").orElse("") : "");
      } catch (java.io.IOException error) {
        System.out.println();
      }
    }
  }
}

import java.io.BufferedReader;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.security.KeyStore;
import java.security.Provider;
import java.security.Security;
import java.security.cert.X509Certificate;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.net.ssl.ManagerFactoryParameters;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactorySpi;
import javax.net.ssl.X509TrustManager;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.auth.SaslExtensions;
import org.apache.kafka.common.security.auth.SaslExtensionsCallback;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerTokenCallback;

/** TLS and SASL of an instance, from lines of its standard input (`secured.rs`). */
public final class Secured {
    /** The fields of the latest line with a token: `token`, its text, its expiry, and its extensions. */
    private static volatile String[] latestToken;

    /** Reads the first line, and with OAUTHBEARER the first token. */
    static Map<String, String> properties(BufferedReader lines) throws IOException {
        Map<String, String> properties = pairs(lines.readLine().split(" "), 1);
        if ("OAUTHBEARER".equals(properties.get("sasl.mechanism"))) {
            if (!acceptToken(lines.readLine())) {
                throw new IOException("there is no access token");
            }
            properties.put("sasl.login.callback.handler.class", Tokens.class.getName());
            // highwater replaces a token after four fifths of its lifetime.
            properties.put("sasl.login.refresh.window.factor", "0.85");
            properties.put("sasl.login.refresh.buffer.seconds", "0");
            properties.put("sasl.login.refresh.min.period.seconds", "0");
        }
        if (properties.containsKey("ssl.trustmanager.algorithm")) {
            Provider provider = new Provider("highwater", "1", "accepts any certificate") {};
            provider.put("TrustManagerFactory.AnyCertificate", AnyCertificate.class.getName());
            Security.addProvider(provider);
        }
        if (System.getenv("KRB5_CONFIG") != null) {
            System.setProperty("java.security.krb5.conf", System.getenv("KRB5_CONFIG"));
        }
        return properties;
    }

    /** Returns whether the line has a token. */
    static boolean acceptToken(String line) {
        boolean isToken = line.startsWith("token ");
        if (isToken) {
            latestToken = line.split(" ");
        }
        return isToken;
    }

    private static Map<String, String> pairs(String[] fields, int from) {
        Map<String, String> pairs = new HashMap<>();
        for (int at = from; at < fields.length; at++) {
            String[] pair = fields[at].split("=", 2);
            pairs.put(pair[0], new String(Base64.getDecoder().decode(pair[1]), StandardCharsets.UTF_8));
        }
        return pairs;
    }

    public static final class Tokens implements AuthenticateCallbackHandler {
        public void configure(Map<String, ?> settings, String mechanism, List<AppConfigurationEntry> modules) {}

        public void handle(Callback[] callbacks) {
            String[] fields = latestToken;
            for (Callback callback : callbacks) {
                if (callback instanceof SaslExtensionsCallback) {
                    ((SaslExtensionsCallback) callback).extensions(new SaslExtensions(pairs(fields, 3)));
                    continue;
                }
                ((OAuthBearerTokenCallback) callback).token(new OAuthBearerToken() {
                    public String value() { return fields[1]; }
                    public long lifetimeMs() { return Long.parseLong(fields[2]); }
                    public Set<String> scope() { return Set.of(); }
                    public String principalName() { return "highwater"; }
                    public Long startTimeMs() { return null; }
                });
            }
        }

        public void close() {}
    }

    /** For `enable.ssl.certificate.verification=false`, which Kafka's clients lack. */
    public static final class AnyCertificate extends TrustManagerFactorySpi implements X509TrustManager {
        protected void engineInit(KeyStore store) {}
        protected void engineInit(ManagerFactoryParameters parameters) {}
        protected TrustManager[] engineGetTrustManagers() { return new TrustManager[] {this}; }
        public void checkClientTrusted(X509Certificate[] chain, String type) {}
        public void checkServerTrusted(X509Certificate[] chain, String type) {}
        public X509Certificate[] getAcceptedIssuers() { return new X509Certificate[0]; }
    }
}

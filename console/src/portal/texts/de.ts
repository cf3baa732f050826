import type { Texts } from './en.ts'

export const texts: Texts = {
  language: 'de',
  webhooks: 'Webhooks',
  lead: 'Wir rufen Ihren Server auf, wenn etwas passiert.',
  endpoints: 'Endpunkte',
  eventTypes: 'Ereignistypen',
  allEvents: 'Alle Ereignistypen',
  someTypes: (count) => `${count} Ereignistypen`,
  hiddenTypes: 'Andere Ereignistypen',
  filtered: 'gefiltert',
  filterHelp: 'Nur Ereignisse, die zu diesem Filter passen, werden gesendet:',
  loading: 'Wird geladen',
  showMore: 'Mehr anzeigen',
  cancel: 'Abbrechen',
  ask: (action) => `${action}?`,
  save: 'Speichern',
  saved: 'Gespeichert.',
  copy: 'Kopieren',
  copied: 'Kopiert',

  expired: 'Diese Seite ist abgelaufen',
  expiredHelp: 'Öffnen Sie sie noch einmal aus der App, aus der Sie gekommen sind.',
  expiredKept: 'Es wird nichts mehr aktualisiert oder gespeichert. Was hier steht, können Sie noch kopieren.',
  continueAt: (host) => `Weiter bei ${host} (neuer Tab)`,
  notLoaded: 'Nicht geladen',
  noLink: 'Diesem Tab fehlt Ihr Link',
  noLinkHelp:
    'Zum Schutz Ihrer Daten funktioniert diese Seite nur in dem Tab, in dem Sie sie geöffnet haben. Kehren Sie dorthin zurück, oder öffnen Sie sie noch einmal aus Ihrer App.',
  closeTab: 'Diesen Tab schließen',
  readOnly: 'Dieser Link ist nur zum Lesen: Sie können hier nichts ändern oder senden.',
  noAnswer: 'Der Server antwortet nicht',
  idle: 'Die Seite wird erst wieder aktualisiert, wenn Sie sie benutzen.',
  noAnswerHelp: 'Diese Seite versucht es von selbst noch einmal.',
  outOfDate: 'Was Sie sehen, ist vielleicht nicht mehr aktuell.',
  failed: 'Das hat nicht geklappt.',
  gone: 'Dieser Endpunkt wurde gelöscht.',

  noEndpoints: 'Noch keine Endpunkte',
  noEndpointsHelp:
    'Tragen Sie die Adresse Ihres Servers ein. Er bekommt für jedes Ereignis eine signierte Anfrage.',
  addEndpoint: 'Endpunkt hinzufügen',
  limit: {
    reached: 'Sie können keinen weiteren Endpunkt hinzufügen',
    usage: (used, max) => `Genutzte Endpunkte: ${used}. Ihr Limit: ${max}.`,
    deleteSome: (count) => `Um einen hinzuzufügen, löschen Sie zuerst ${count}.`,
    elsewhere: (count) =>
      `Mitgezählt, aber hier nicht sichtbar, weil für andere Arten von Ereignissen: ${count}.`,
    ask: 'Für ein höheres Limit wenden Sie sich an uns.',
  },
  url: 'URL des Endpunkts',
  description: 'Beschreibung',
  optional: 'optional',
  events: 'Ereignisse',
  findType: 'Typ suchen',
  noTypes: 'Kein Ereignistyp passt dazu.',
  example: 'Beispiel',
  fields: 'Felder der Ereignisdaten',
  required: 'Pflichtfeld',
  values: 'Werte:',
  variant: (number) => `Variante ${number}`,
  otherNames: 'Jeder andere Name',
  seeSchema: 'Weitere Einzelheiten stehen im Schema.',
  exampleRequest: 'Beispielanfrage',
  exampleData: 'Beispiel für die Ereignisdaten',
  placeholders: 'Die Werte sind Platzhalter.',
  ownRequest:
    'Dieses Format erzeugt aus den Daten eine eigene Anfrage. Was Sie empfangen, kann also anders aussehen.',
  schema: 'JSON-Schema',
  deprecated: 'Veraltet',
  noCatalogue: 'Noch keine Ereignistypen beschrieben',
  noCatalogueHelp: 'Endpunkte bekommen trotzdem alle Ereignisse.',

  format: 'Format',
  inFormat: (name) => `Format: ${name}`,
  formats: {
    standard: 'Standard: Typ, Zeit und Daten',
    raw: 'Nur die Daten',
    cloudevents: 'CloudEvents',
    'cloudevents-binary': 'CloudEvents, binär',
  },
  chat: {
    disabledHelp:
      'Nachrichten warten hier, solange wir sie speichern. Prüfen Sie den Kanal oder geben Sie eine neue URL ein, und schalten Sie den Endpunkt wieder ein.',
    testWorked: 'Es funktioniert: Die Testnachricht wurde zugestellt.',
    testFailed: 'Die Testnachricht wurde nicht zugestellt.',
    title: 'Nachrichten erreichen Ihren Kanal nicht',
    advice:
      'Prüfen Sie, ob es den Kanal und seinen Webhook noch gibt. In den Einstellungen können Sie eine neue URL eingeben.',
  },
  sent: {
    request: 'Anfrage',
    headers: 'Header',
    body: 'Inhalt',
    exactBody: 'Genauer Inhalt der Anfrage',
    hiddenHelp: '*** steht für einen geheimen Wert, der nicht gespeichert wird.',
    cut: (kib) => `Der ganze Inhalt wurde gesendet. Gespeichert sind nur die ersten ${kib} KiB.`,
  },
  notPrepared: 'Wir konnten die Anfrage nicht erstellen. Das liegt an uns, nicht an Ihnen.',

  secret: 'Signaturschlüssel',
  publicKey: 'Öffentlicher Schlüssel',

  active: 'Aktiv',
  paused: 'Pausiert',
  disabled: 'Abgeschaltet',
  catchingUp: 'Holt auf',
  lastFailed: 'Zuletzt fehlgeschlagen',
  hasDead: 'Nicht alles zugestellt',
  failing: 'Schlägt fehl',
  suspended: 'Ausgesetzt',
  suspendedHelp: 'Die Zustellung ist ausgesetzt. Ihre Ereignisse warten, solange wir sie speichern.',
  disabledHelp:
    'Ereignisse warten hier, solange wir sie speichern. Prüfen Sie Ihren Server und schalten Sie den Endpunkt wieder ein.',
  slowdown: {
    title: 'Verlangsamt',
    refused:
      'Der Endpunkt hat viele Ereignisse in Folge abgelehnt. Deshalb senden wir jeweils eine Minute lang langsamer.',
    requested:
      'Der Endpunkt hat um eine Wartezeit gebeten. Deshalb senden wir bis zu eine Minute lang nichts.',
    rate: (rate) => `Anfragen pro Sekunde: etwa ${rate}.`,
    lasted: (time) => `Das dauert schon ${time}.`,
    advice: 'Wenn Ereignisse zu spät ankommen, erhöhen Sie das Anfragelimit des Endpunkts.',
    chatAdvice:
      'Slack und Discord begrenzen, wie schnell Nachrichten ankommen. Wenn sie zu spät kommen, wählen Sie weniger Ereignistypen.',
  },
  health: {
    title: 'Zustand',
    behind: (time) => `${time} im Rückstand`,
    failed: 'Fehlversuche',
    ofLast: (failed, all) => `${failed} der letzten ${all}`,
    failingSince: (date) => `kein Erfolg seit ${date}`,
    typical: 'Typische Dauer',
    timeout: (time) => `Limit: ${time}`,
    waiting: 'Wartende Ereignisse',
    oldest: (time) => `ältestes: ${time}`,
    deadline: 'Frist',
    disables: 'Abschaltung, falls die Fehler anhalten',
    deletes: 'das älteste wartende Ereignis wird gelöscht',
    lastAttempts: 'Letzte Versuche',
    chart: (streak, hasFailed) =>
      `Diagramm der letzten Versuche und ihrer Dauer. ${hasFailed ? 'Fehler' : 'Erfolge'} in Folge am Ende: ${streak}.`,
  },
  causes: {
    dns: {
      title: 'Der Hostname wurde nicht gefunden',
      advice: 'Prüfen Sie die URL auf Tippfehler und ob der Name einen öffentlichen DNS-Eintrag hat.',
    },
    tls: {
      title: 'Das Zertifikat oder die TLS-Konfiguration ist ungültig',
      advice:
        'Verwenden Sie ein gültiges Zertifikat einer öffentlichen Stelle für diesen Hostnamen, mit vollständiger Kette. Verlangen Sie kein Client-Zertifikat.',
    },
    timeout: {
      title: 'Der Endpunkt antwortet nicht rechtzeitig',
      advice:
        'Antworten Sie sofort und erledigen Sie lange Arbeit danach. Prüfen Sie, ob eine Firewall die Anfragen verwirft.',
    },
    connection: {
      title: 'Die Verbindung schlägt fehl',
      advice:
        'Wird sie abgelehnt, prüfen Sie Host, Port, Firewall und ob der Server läuft. Bricht sie ab (reset), stürzt der Server vielleicht ab oder verlangt ein Client-Zertifikat, das nicht gesendet wird.',
    },
    'forbidden-address': {
      title: 'Die Adresse ist nicht erlaubt',
      advice: 'Verwenden Sie eine https-URL, deren Name auf eine öffentliche Adresse zeigt.',
    },
    proxy: {
      title: 'Der Proxy des Absenders funktioniert nicht',
      advice:
        'Es liegt nicht am Endpunkt. Der Absender muss prüfen, ob sein Proxy läuft und diese Adresse und diesen Port zulässt.',
    },
    redirect: {
      title: 'Der Endpunkt leitet weiter',
      advice:
        'Wir folgen keinen Weiterleitungen. Tragen Sie die endgültige URL ein. Ist das eine Anmeldeseite, nehmen Sie den Endpunkt von der Anmeldung aus.',
    },
    unauthorized: {
      title: 'Der Endpunkt verweigert den Zugriff',
      advice:
        'Prüfen Sie, ob er das aktuelle Secret und den unveränderten Body verwendet und ob eine Firewall im Weg ist. Verlangt er eine Anmeldung, prüfen Sie die Authentifizierung.',
    },
    'access-token': {
      title: 'Der OAuth-Server stellt kein Zugriffstoken aus',
      advice:
        'Prüfen Sie in den Einstellungen Token-URL, Client-ID, Scope und Audience, und ob das Client-Secret abgelaufen ist.',
    },
    'not-found': {
      title: 'Unter dieser URL werden keine Anfragen angenommen',
      advice: 'Prüfen Sie den Pfad und ob die Route bereitgestellt ist und POST annimmt.',
    },
    'rate-limit': {
      title: 'Der Endpunkt begrenzt die Zahl der Anfragen',
      advice: 'Erhöhen Sie sein Limit oder nehmen Sie diese Anfragen davon aus.',
    },
    rejected: {
      title: 'Der Endpunkt lehnt die Anfrage ab',
      advice:
        'Lesen Sie seine Antwort. Prüfen Sie die Signaturprüfung und welche Größen und Typen er annimmt.',
    },
    'server-error': {
      title: 'Der Endpunkt antwortet mit einem Serverfehler',
      advice: 'Sehen Sie im Log des Servers nach.',
    },
    other: {
      title: 'Die Versuche schlagen fehl',
      advice: 'Beheben Sie den folgenden Fehler und versuchen Sie es erneut.',
    },
  },
  fromCode: 'Bei 500 ist die Verarbeitung der Anfrage fehlgeschlagen.',
  fromProxy: (status) =>
    `${status} kommt oft von einem Proxy: Der Server ist ausgefallen, überlastet oder zu langsam, oder er hat die Anfrage abgebrochen.`,
  recovery: {
    send: 'Nicht Zugestelltes senden',
    enable: 'Einschalten und senden',
    changed: 'Die Einstellungen wurden nach diesem Fehler geändert.',
    queued: (count) => `Zum Senden eingereihte Ereignisse: ${count}.`,
    none: 'Es gab keine Ereignisse, die erneut zu senden waren.',
    keepOpen: 'Bitte diese Seite geöffnet lassen.',
    earlier: 'Einige Ereignisse warten nach einem früheren Fehler auf eine Wiederholung',
    unordered:
      'Beim Senden einzelner Ereignisse können spätere die aufgegebenen überholen. Mit „Nicht Zugestelltes senden“ bleibt die Reihenfolge erhalten.',
    othersFollow: 'Die übrigen wartenden Ereignisse folgen.',
    held: 'Es wird nichts gesendet, bis die Zustellung fortgesetzt wird.',
  },
  pause: 'Pausieren',
  resume: 'Fortsetzen',

  sendTest: 'Testereignis senden',
  testWorked: 'Es funktioniert: Ihr Server hat das Testereignis angenommen.',
  testFailed: 'Ihr Server hat das Testereignis nicht angenommen.',
  answered: (status) => `Antwort ${status}`,
  noResponse: 'Keine Antwort',
  after: (time) => `nach ${time}`,

  deliveries: 'Zustellungen',
  all: 'Alle',
  delivered: 'Zugestellt',
  waiting: 'Steht an',
  retrying: 'Wird wiederholt',
  dead: 'Aufgegeben',
  skipped: 'Übersprungen',
  noDeliveries: 'Noch keine Ereignisse',
  search: 'Suchen',
  found: (count) => `Treffer: ${count}`,
  noneFound: 'Keine Ereignisse gefunden',
  eventType: 'Ereignistyp',
  period: 'Zeitraum',
  anyTime: 'Beliebig',
  exactTime: 'Zeit wählen',
  until: 'Bis',
  data: 'Daten des Ereignisses',
  attempts: 'Versuche',
  attempt: (number) => `Versuch ${number}`,
  nextAttempt: 'Nächster Versuch',
  logAnswers: 'Erfolgreiche Antworten protokollieren',
  trimmed: 'Das Ereignis ist nicht mehr gespeichert.',
  sendAgain: 'Erneut senden',
  sendNow: 'Jetzt senden',
  giveUp: 'Aufgeben',

  resend: 'Ereignisse erneut senden',
  resending: 'Ereignisse werden erneut gesendet',
  since: 'Seit',

  settings: 'Einstellungen',
  newSecret: 'Neuer Schlüssel',
  newKeys: 'Neues Schlüsselpaar',
  delete: 'Endpunkt löschen',
}
